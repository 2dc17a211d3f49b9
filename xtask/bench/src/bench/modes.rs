//! The kernels of the benchmark, and the modes in which they are measured.

use super::measure::Sample;

/// The purpose for which a kernel (a small benchmark program) is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The benchmark program is one of the four that mostly compute.
    Compute,
    /// The benchmark program only compares the cost of race detection with that of ThreadSanitizer.
    Checks,
    /// The benchmark program measures the cost of a lock in a run without deadheat's scheduler.
    Lock,
    /// The benchmark program compares the cost of the first run of `deadheat hunt` with that of ThreadSanitizer.
    Atomics,
}

/// The names of the benchmark programs, each with the purpose for which it is measured.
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

/// How a kernel (a small benchmark program) is built and run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// Built by clang, without instrumentation.
    Native,
    /// Like `Native`, but on one core, as runs under deadheat's scheduler are: with that core's cache alone, and without contention.
    OneCore,
    /// Built by clang with ThreadSanitizer.
    Tsan,
    /// Built by deadheat, but run natively with all instrumentation disabled.
    Off,
    /// A run that confirms a race (phase 2): only one pair of statements and all atomics are instrumented.
    Phase2,
    /// The first detection run, which checks all accesses and flags suspicious 8-byte granules of memory.
    Run1,
    /// The second detection run, which records the statements that access the granules that the first one flagged.
    Run2,
    /// The first run of `deadheat hunt`: like `Run1`, but it also tracks which write each read observes, and uses the scheduling policy
    /// that records conflicting operations for later runs to reorder.
    First,
}

impl Mode {
    /// All modes, in the order of the table of results. `Run2` must follow `Run1`, since it needs the memory granules that `Run1` flagged
    /// in the same round.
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

    /// The modes whose run times are so close together that, on a shared host, the difference can be smaller than the noise between two
    /// runs of one mode.
    pub(super) const CLOSE: [Mode; 4] = [Mode::Native, Mode::OneCore, Mode::Off, Mode::Phase2];

    /// The name of the mode in the table of results.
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

/// The measurements of one kernel (a small benchmark program) in all modes.
pub struct Measured {
    /// The name of the kernel.
    pub kernel: &'static str,
    /// The purpose for which the kernel is measured.
    pub role: Role,
    /// Samples of each mode, in the order of [`Mode::ALL`].
    pub samples: [Vec<Sample>; 8],
    /// The number of 8-byte granules of memory that the first detection run flagged as suspicious.
    pub granules: usize,
}
