//! The kernels of the benchmark, and the modes in which they are measured.

use super::measure::Sample;

/// What a kernel is measured for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// One of the four compute kernels.
    Compute,
    /// Phase 1 against TSan only.
    Checks,
    /// The cost of a lock, run plainly.
    Lock,
    /// A hunt's first run against TSan.
    Atomics,
}

/// Kernels and their roles.
pub(super) const KERNELS: [(&str, Role); 8] = [
    ("matmul", Role::Compute),
    ("sor", Role::Compute),
    ("hash", Role::Compute),
    ("queue", Role::Compute),
    ("tree", Role::Checks),
    ("bytes", Role::Checks),
    ("lock", Role::Lock),
    ("atomics", Role::Atomics),
];

/// How a kernel is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// Built by clang.
    Native,
    /// The same on one core, as runs under control are: with that core's cache alone, and nobody to contend with.
    OneCore,
    /// Built by clang with ThreadSanitizer.
    Tsan,
    /// Built by deadheat, run by itself.
    Off,
    /// The pair and all atomics on.
    Phase2,
    /// All accesses checked.
    Run1,
    /// Statements at flagged granules.
    Run2,
    /// Run 1 with reads-from edges, under the edge search.
    First,
}

impl Mode {
    /// All modes, in the order of the table. Run 2 needs what run 1 of the same round found.
    pub const ALL: [Mode; 8] = [
        Mode::Native,
        Mode::OneCore,
        Mode::Tsan,
        Mode::Off,
        Mode::Phase2,
        Mode::Run1,
        Mode::Run2,
        Mode::First,
    ];

    /// Modes that differ by less than two runs of one of them may on a shared host.
    pub(super) const CLOSE: [Mode; 4] = [Mode::Native, Mode::OneCore, Mode::Off, Mode::Phase2];

    /// Name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Native => "native",
            Mode::OneCore => "native, one core",
            Mode::Tsan => "TSan",
            Mode::Off => "sites off",
            Mode::Phase2 => "phase 2",
            Mode::Run1 => "run 1",
            Mode::Run2 => "run 2",
            Mode::First => "first run",
        }
    }
}

/// What was measured of one kernel.
pub struct Measured {
    /// Name.
    pub kernel: &'static str,
    /// What it is measured for.
    pub role: Role,
    /// Samples of each mode, in the order of [`Mode::ALL`].
    pub samples: [Vec<Sample>; 8],
    /// Granules that run 1 flagged.
    pub granules: usize,
}
