//! The environment of a replay: the bundled variables, a standard `PATH`, and padding.
//!
//! The command line and the environment lie at the top of the main thread's stack, so their size decides its addresses.
//! Padding restores the original size, for programs that hash or compare those addresses.

use deadheat_confirm::Program;
use serde::{Deserialize, Serialize};

const STANDARD_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const PADDING_VARIABLE_NAMES: [&str; 2] = ["DEADHEAT_PADDING", "DEADHEAT_PADDING_2"];
/// The maximum length of a padding variable's value. The kernel refuses an environment variable of 128 KiB or more.
const MAX_PADDING_BYTES: usize = 120_000;
/// The environment variable that deadheat sets separately for every run, so its original value is ignored.
pub const TEMP_DIR_VARIABLE: &str = "TMPDIR";

/// The space that a command line and an environment take on the stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArgsAndEnvSize {
    /// The size of the strings and of the pointers to them.
    bytes: usize,
    /// Whether the number of pointers is odd. This matters because the kernel aligns the pointers separately from the strings.
    odd: bool,
}

impl ArgsAndEnvSize {
    /// Measures the stack space that the program's current command line and environment take.
    pub fn measure(program: &Program) -> ArgsAndEnvSize {
        let variables = program.environment.iter().filter(|(name, _)| name != TEMP_DIR_VARIABLE);
        let variables = variables.map(|(name, value)| name.len() + 1 + value.len());
        let arguments = program.args.iter().chain([&program.name]).map(|word| word.len());
        let lengths: Vec<usize> = arguments.chain(variables).collect();
        let with_pointer = |length: &usize| length + 1 + size_of::<usize>();
        ArgsAndEnvSize {
            bytes: program.file.as_os_str().len() + lengths.iter().map(with_pointer).sum::<usize>(),
            odd: lengths.len() % 2 == 1,
        }
    }
}

/// Adds `PATH` if it is missing, and pads the environment to the original size if that is larger.
pub fn add_path_and_padding(mut program: Program, original: ArgsAndEnvSize) -> Program {
    if !program.environment.iter().any(|(name, _)| name == "PATH") {
        program.environment.push(("PATH".into(), STANDARD_PATH.into()));
    }
    let (first, now) = (program.environment.len(), ArgsAndEnvSize::measure(&program));
    if now == original {
        return program;
    }
    let names = &PADDING_VARIABLE_NAMES[..if now.odd == original.odd { 2 } else { 1 }];
    program
        .environment
        .extend(names.iter().map(|name| (name.into(), "".into())));
    match original.bytes.checked_sub(ArgsAndEnvSize::measure(&program).bytes) {
        Some(missing @ ..=MAX_PADDING_BYTES) => program.environment[first].1 = ".".repeat(missing).into(),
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
            let original = ArgsAndEnvSize::measure(&program);
            program.environment.clear();
            program.file = "/some/longer/path/sh".into();
            assert_eq!(
                ArgsAndEnvSize::measure(&add_path_and_padding(program, original)),
                original
            );
        }
    }
}
