//! The environment of a replay: the bundled variables, a standard `PATH`, and padding.
//!
//! The command line and the environment lie at the top of the main thread's stack, so their size decides its addresses.
//! Padding restores the original size, for programs that hash or compare those addresses.

use deadheat_confirm::Program;
use serde::{Deserialize, Serialize};

const STANDARD_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const PADDING: [&str; 2] = ["DEADHEAT_PADDING", "DEADHEAT_PADDING_2"];
/// The kernel refuses an environment variable of 128 KiB or more.
const MAX_PADDING: usize = 120_000;
/// The environment variable that deadheat sets separately for every run, so its original value is ignored.
pub const REPLACED: &str = "TMPDIR";

/// The space that a command line and an environment take on the stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackUse {
    /// The size of the strings and of the pointers to them.
    bytes: usize,
    /// Whether the number of pointers is odd. This matters because the kernel aligns the pointers separately from the strings.
    odd: bool,
}

impl StackUse {
    /// Measures the stack space that the program's current command line and environment take.
    pub fn of(program: &Program) -> StackUse {
        let variables = program.environment.iter().filter(|(name, _)| name != REPLACED);
        let variables = variables.map(|(name, value)| name.len() + 1 + value.len());
        let arguments = program.args.iter().chain([&program.name]).map(|word| word.len());
        let lengths: Vec<usize> = arguments.chain(variables).collect();
        let with_pointer = |length: &usize| length + 1 + size_of::<usize>();
        StackUse {
            bytes: program.file.as_os_str().len() + lengths.iter().map(with_pointer).sum::<usize>(),
            odd: lengths.len() % 2 == 1,
        }
    }
}

/// Adds `PATH` if it is missing, and pads the environment to the original size if that is larger.
pub fn complete(mut program: Program, original: StackUse) -> Program {
    if !program.environment.iter().any(|(name, _)| name == "PATH") {
        program.environment.push(("PATH".into(), STANDARD_PATH.into()));
    }
    let (first, now) = (program.environment.len(), StackUse::of(&program));
    if now == original {
        return program;
    }
    let names = &PADDING[..if now.odd == original.odd { 2 } else { 1 }];
    program
        .environment
        .extend(names.iter().map(|name| (name.into(), "".into())));
    match original.bytes.checked_sub(StackUse::of(&program).bytes) {
        Some(missing @ ..=MAX_PADDING) => program.environment[first].1 = ".".repeat(missing).into(),
        _ => program.environment.truncate(first),
    }
    program
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_restores_the_original_stack_use() {
        for count in [3, 4] {
            let mut program = Program::find("/bin/sh".as_ref(), Vec::new()).unwrap();
            let variable = |n| (format!("V{n}").into(), "secret".repeat(20).into());
            program.environment = (0..count).map(variable).collect();
            let original = StackUse::of(&program);
            program.environment.clear();
            program.file = "/some/longer/path/sh".into();
            assert_eq!(StackUse::of(&complete(program, original)), original);
        }
    }
}
