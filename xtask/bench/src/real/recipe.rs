//! What a program is built from, checked by and put to work with.

/// A program from a Debian source package.
pub struct Program {
    /// Its name here.
    pub name: &'static str,
    /// The source package.
    pub package: &'static str,
    /// Packages that it is built with.
    pub needs: &'static [&'static str],
    /// Makes the sources complete, with the system's compiler.
    pub prepare: &'static str,
    /// Builds it with `CC` and `CXX`.
    pub build: &'static str,
    /// Builds it again after a change.
    pub rebuild: &'static str,
    /// The program, in its tree.
    pub file: &'static str,
    /// What it finds in its environment besides.
    pub environment: &'static [(&'static str, &'static str)],
    /// Checks of its own, run plainly.
    pub check: &'static str,
    /// What is hunted in.
    pub tasks: &'static [Task],
    /// Pairs of functions between which a real race is known and argued in `cases/real/README.md`.
    pub known: &'static [[&'static str; 2]],
    /// A race that is put into it.
    pub injected: Option<Injected>,
}

/// Work that the program does in a directory of its own.
pub struct Task {
    /// Its name.
    pub name: &'static str,
    /// Makes the directory ready.
    pub setup: &'static str,
    /// Arguments of the program.
    pub arguments: &'static [&'static str],
    /// Further arguments that let it write over its output.
    pub again: &'static [&'static str],
    /// The file that it writes; nothing if the program itself fails on a wrong result.
    pub output: &'static str,
    /// Shell command of the client, and what it waits for, if the program serves.
    pub client: Option<(&'static str, &'static str)>,
}

/// A patch in `cases/real`, and the functions in which its race is to be proven.
pub struct Injected {
    /// The patch.
    pub patch: &'static str,
    /// Each finding of the race has an access in one of these.
    pub functions: &'static [&'static str],
    /// What is hunted in: less input than elsewhere, so that there are many runs.
    pub task: Task,
}
