//! The arguments and the environment of a controlled run, as the kernel puts them on its stack.
//!
//! Their total length decides all addresses on the main thread's stack. A padding variable rounds it up, so that the tests
//! of an executable have the same addresses and one server can take the command of each.

use crate::run::program::Program;
use deadheat_wire::server::PADDING_VARIABLE;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::unix::ffi::OsStrExt;

/// The total length of a run's arguments and environment is padded to a multiple of this many bytes.
const ARGS_AND_ENV_ALIGNMENT_BYTES: usize = 1024;
/// The dynamic loader has already acted on variables with these prefixes when a fork server starts to wait for requests.
const LOADER_VARIABLE_PREFIXES: [&str; 3] = ["LD_", "GLIBC_", "MALLOC_"];

type EnvVariableList = Vec<(OsString, OsString)>;

/// The layout of the arguments and environment, which all commands that one fork server runs must have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shape {
    arguments: usize,
    variables: usize,
    bytes: usize,
    /// The variables of the dynamic loader, with their positions.
    loader: Vec<(usize, (OsString, OsString))>,
}

impl Shape {
    pub(crate) fn of(program: &Program, environment: &EnvVariableList) -> Shape {
        let is_the_loaders = |name: &OsString| {
            let mut prefixes = LOADER_VARIABLE_PREFIXES.iter();
            prefixes.any(|prefix| name.as_bytes().starts_with(prefix.as_bytes()))
        };
        let loader = environment
            .iter()
            .enumerate()
            .filter(|(_, (name, _))| is_the_loaders(name));
        Shape {
            arguments: program.shared_args().len(),
            variables: environment.len(),
            bytes: args_and_env_byte_count(program, environment),
            loader: loader.map(|(at, variable)| (at, variable.clone())).collect(),
        }
    }
}

/// The environment with the padding variable added. It is sorted and has each name once, as `std::process::Command` passes it on.
pub(crate) fn padded(program: &Program, environment: EnvVariableList) -> EnvVariableList {
    let padding = (PADDING_VARIABLE.into(), OsString::new());
    let sorted: BTreeMap<OsString, OsString> = environment.into_iter().chain([padding]).collect();
    let mut environment: EnvVariableList = sorted.into_iter().collect();
    let bytes = args_and_env_byte_count(program, &environment);
    if let Some((_, value)) = environment.iter_mut().find(|(name, _)| name == PADDING_VARIABLE) {
        value.push("-".repeat(bytes.next_multiple_of(ARGS_AND_ENV_ALIGNMENT_BYTES) - bytes));
    }
    environment
}

/// The arguments and environment variables, concatenated as NUL-terminated strings. Returns `None` if one contains a NUL itself, since such
/// a string cannot be passed to a process.
pub(crate) fn strings(program: &Program, environment: &EnvVariableList) -> Option<Vec<u8>> {
    let bytes = args_and_env_byte_slices(program, environment)
        .collect::<Vec<_>>()
        .concat();
    let count = 1 + program.shared_args().len() + environment.len();
    (bytes.iter().filter(|byte| **byte == 0).count() == count).then_some(bytes)
}

/// A hash of the program's name, environment and standard input: all that it sees of its command before `main`, unless it reads its
/// arguments.
pub(crate) fn digest_without_arguments(program: &Program, environment: &EnvVariableList) -> u64 {
    let variables = Vec::from_iter(environment.iter().filter(|(name, _)| name != PADDING_VARIABLE));
    BuildHasherDefault::<DefaultHasher>::new().hash_one((&program.name, variables, &program.stdin))
}

fn args_and_env_byte_count(program: &Program, environment: &EnvVariableList) -> usize {
    args_and_env_byte_slices(program, environment).map(<[u8]>::len).sum()
}

fn args_and_env_byte_slices<'a>(
    program: &'a Program,
    environment: &'a EnvVariableList,
) -> impl Iterator<Item = &'a [u8]> {
    let arguments = std::iter::once(&program.name).chain(program.shared_args());
    let variables = environment.iter();
    let variables = variables.flat_map(|(name, value)| [name.as_bytes(), b"=", value.as_bytes(), b"\0"]);
    arguments.flat_map(|word| [word.as_bytes(), b"\0"]).chain(variables)
}
