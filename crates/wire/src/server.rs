//! What the tool and a server of runs say to each other.
//!
//! A server is the program itself, linked and not yet begun: its file of [`crate::plan::PLAN_VARIABLE`] begins with
//! [`MAGIC`] and [`Patches`] in the place of a plan. Its descriptor 0 is a stream socket to the tool; at the start of the
//! file on its descriptor 1 stands the process id of the run that goes on (`u32`), or 0.
//!
//! The server says [`HELLO`] once. For each run the tool then sends two parts, each after its length (`u32`) and each made
//! of strings that end in NUL: the run's directory and the path of its standard input; then its arguments and its
//! environment. Those must have the counts and the total length of the server's own, whose place they take. The server
//! answers with the status of the run's first process, as `waitpid` has it (`i32`), when all its processes are gone. When
//! the socket is closed the server ends.
//!
//! A *checkpoint* is a server that first runs the program's single-threaded start-up. Its plan file holds
//! [`CHECKPOINT_MAGIC`] and then the [`start_up_plan`]. It has the descriptors of an ordinary run, connects to
//! [`SOCKET_FILE`] in its directory when it is about to create its first thread, and notes process ids in [`NOTE_FILE`].
//! The messages are the same, with an empty second part. Its runs use its own directory, whose plan the tool replaces
//! before each of them.

use crate::plan::{Mode, Plan, Policy, Targets};
use alloc::vec::Vec;

/// The variable whose value rounds up the length of a run's arguments and environment.
pub const PADDING_VARIABLE: &str = "DEADHEAT_PADDING";

/// First bytes of the file that makes a program a server.
pub const MAGIC: [u8; 8] = *b"DHSERVE\x01";
/// The server is ready.
pub const HELLO: [u8; 8] = *b"DHREADY\x03";
/// Descriptor of the socket.
pub const SOCKET: i32 = 0;
/// Descriptor of the file with the process id.
pub const NOTE: i32 = 1;
/// Most bytes of the first part of a request.
pub const LONGEST: usize = 8000;
/// First bytes of the plan file of a checkpoint.
pub const CHECKPOINT_MAGIC: [u8; 8] = *b"DHCHECK\x01";
/// Name of the socket that a checkpoint connects to.
pub const SOCKET_FILE: &str = "socket";
/// Name of a checkpoint's file with the process id.
pub const NOTE_FILE: &str = "note";

/// The code of the executable that a server patches once for all its runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Patches {
    /// Each run patches its own.
    None,
    /// The jumps to all detecting bodies.
    DetectingBodies,
    /// The sites that synchronise.
    Synchronisation,
    /// Those, and the entries to unseen code.
    WithUnseenCode,
    /// Those, and the sites that stale reads need.
    WithStaleReads,
}

impl Patches {
    /// What every run of this plan patches, apart from its targets.
    pub fn of(plan: &Plan) -> Patches {
        let (synchronises, proves) = match &plan.mode {
            Mode::Functions => return Patches::None,
            Mode::Schedule if plan.extension.second.records_contention => return Patches::None,
            Mode::Schedule => (true, false),
            Mode::Confirm(targets) => (targets.atomics, targets.unordered),
            _ if plan.functions.is_none() => return Patches::DetectingBodies,
            _ => return Patches::None,
        };
        match (synchronises, plan.extension.weak.is_some(), proves) {
            (false, ..) => Patches::None,
            (true, true, _) => Patches::WithStaleReads,
            (true, false, true) => Patches::WithUnseenCode,
            (true, false, false) => Patches::Synchronisation,
        }
    }

    /// The value that `as u8` gave this byte.
    pub fn from_u8(byte: u8) -> Option<Patches> {
        use Patches::{DetectingBodies, Synchronisation, WithStaleReads, WithUnseenCode};
        let all = [Patches::None, DetectingBodies, Synchronisation, WithUnseenCode, WithStaleReads];
        all.into_iter().find(|patches| *patches as u8 == byte)
    }
}

/// The plan without what only matters once the program has a second thread. Runs whose plans agree in this can be forked
/// from one checkpoint. The runtime must apply what is cleared here at the end of the start-up and no earlier
/// (`runtime::start_up`). `None` for a symbolic run, which writes a trace file from its start.
pub fn start_up_plan(plan: &Plan) -> Option<Plan> {
    let mode = match &plan.mode {
        Mode::Statements { .. } | Mode::SampledStatements { .. } => Mode::Statements {
            granules: Vec::new(),
            lock_words: Vec::new(),
        },
        Mode::ReadsFromStatements { .. } => Mode::ReadsFromStatements {
            granules: Vec::new(),
            lock_words: Vec::new(),
        },
        Mode::Confirm(targets) => Mode::Confirm(Targets {
            first: Vec::new(),
            second: Vec::new(),
            torn: false,
            stop: None,
            once: false,
            ..targets.clone()
        }),
        other => other.clone(),
    };
    let mut extension = plan.extension.clone();
    (
        extension.second.stall_limit,
        extension.second.max_steps,
        extension.third.max_cost,
        extension.third.hurries_after,
    ) = (None, 0, 0, 0);
    (extension.third.postpones_at, extension.third.overdue_ns) = (None, None);
    (extension.second.varies_wake_ups, extension.second.script) = (false, None);
    if let Some(weak) = &mut extension.weak {
        (weak.choices, weak.strengthened) = (crate::weak::Choices::Listed(Vec::new()), Vec::new());
    }
    let mut values = plan.values.clone();
    values.retain(|(number, _)| crate::trace::source::split(*number).0 != crate::trace::source::SCENARIO);
    let is_pytest = crate::python::selected(&values).is_some();
    values.retain(|(number, _)| crate::trace::source::split(*number).0 != crate::trace::source::PYTHON_TEST);
    let start_up = plan.symbolic.is_none().then(|| Plan {
        values,
        mode,
        extension,
        policy: Policy::Fifo,
        quantum: 0,
        record_schedule: false,
        places: false,
        ..plan.clone()
    })?;
    Some(if is_pytest { without_bounds(start_up) } else { start_up })
}

/// The plan that a pytest test follows from its selection to its first thread, so that its runs can share the set-up of its fixtures.
pub fn set_up_plan(plan: &Plan) -> Option<Plan> {
    let mut set_up = start_up_plan(plan)?;
    set_up.values.clone_from(&plan.values);
    (set_up.hang_yields, set_up.extension.ending) = (plan.hang_yields, plan.extension.ending);
    Some(set_up)
}

/// The plan that a start-up follows as long as tests share it. Each test gets its own bounds afterwards.
pub fn without_bounds(mut plan: Plan) -> Plan {
    (plan.extension.ending, plan.hang_yields) = (Default::default(), Plan::new(Mode::Schedule, Policy::Fifo).hang_yields);
    plan
}

/// The directory, beside those of the runs, in which runs store the places to rewrite in each prebuilt library.
pub const NEW_LIBRARIES: &str = "libraries";
/// The same for those that earlier commands have stored.
pub const KNOWN_LIBRARIES: &str = "known-libraries";
