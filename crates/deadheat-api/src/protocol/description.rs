//! The description that a generated test sends to deadheat: its operations and checking rules, and their text form. Each line has a keyword
//! and fields, separated by tabs.

use std::fmt;

/// The first line in the text form of a test's description: the format's name and version.
const DESCRIPTION_HEADER_LINE: &str = "deadheat-api\t1";
/// The protocol revision that this copy of the crate implements. Users commit their copies, so deadheat also serves those that state no
/// revision. From 2 on, a thread can make calls while it has guards, and a test makes [single serial runs](super::ORDER).
pub const REVISION: u32 = 2;

/// The set of small numbers from which an argument of an operation is generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Domain {
    /// Any number from the first to the second, both included. The lower ones are generated most often.
    Range(u8, u8),
    /// A number that no other `Unique` argument in the same scenario (set of generated calls) has.
    Unique,
}

/// A kind of object that operations are called on: the shared object, a handle or a guard. The first kind of a test is its shared object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The object that all threads share.
    Shared,
    /// A handle that only one thread can have.
    Unique,
    /// A handle of which each thread gets a clone.
    Cloneable,
    /// A handle that is made for each thread from another object. The number is the index of that object's kind, which comes earlier.
    Derived(usize),
    /// A guard or a pending future. A call acts on the newest one of its kind that the thread has.
    Guard,
}

/// The description of one operation that a generated test can call, such as `push`: its name, receiver, arguments and checking rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The operation's name, with the names of its handle and guard in front, as in `sender.send`.
    pub name: String,
    /// The index of the kind of object (shared object, handle or guard) that the operation is called on.
    pub receiver: usize,
    /// Whether the operation consumes the object that it is called on.
    pub consumes: bool,
    /// The index of the kind of handle or guard that the operation gives to the calling thread, if any.
    pub produces: Option<usize>,
    /// The allowed values of each of the operation's arguments.
    pub arguments: Vec<Domain>,
    /// Whether the operation's results are ignored when concurrent and serial runs are compared.
    pub is_ignored: bool,
    /// Prefixes of results that mean an allowed spurious failure. A call whose result begins with one may be treated as if it was never
    /// made.
    pub failures: Vec<String>,
    /// Whether a call may stay blocked even though the same call would return if it were started again.
    pub may_block: bool,
}

/// The description of a generated test that is sent to deadheat: its objects, operations and checking rules, without their code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// The protocol revision of the copy of `deadheat-api` that the test uses. See [`REVISION`].
    pub revision: u32,
    /// The names of the test's additional constructors. The first constructor has no name and is not listed.
    pub constructors: Vec<String>,
    /// The source file that defines the test, as the compiler names it.
    pub file: String,
    /// The source lines of the test's constructor and of its call to `run`.
    pub lines: (u32, u32),
    /// The kinds of object that the operations are called on. The first is the shared object, and the others are handles and guards.
    pub kinds: Vec<Kind>,
    /// The operations that the test's threads can call.
    pub operations: Vec<Operation>,
    /// Whether `Payload` values may stay undropped after the structure is dropped, without being reported as a leak.
    pub may_leak: bool,
    /// The scenarios (calls of each thread) that the test writes out, as text. If there are any, only they are tried.
    pub scenarios: Vec<String>,
}

impl Description {
    /// The index of the operation with this name.
    pub fn find(&self, name: &str) -> Option<usize> {
        self.operations.iter().position(|operation| operation.name == name)
    }

    /// Whether the objects of this kind are guards or futures.
    pub fn is_guard(&self, kind: usize) -> bool {
        self.kinds[kind] == Kind::Guard
    }

    /// Parses a test's description from its text form. `None` if the text is damaged, or of another version.
    pub fn parse(text: &str) -> Option<Description> {
        let mut lines = text.lines();
        lines.next().filter(|line| *line == DESCRIPTION_HEADER_LINE)?;
        let mut description = Description::default();
        for line in lines {
            description.parse_description_line(&line.split('\t').collect::<Vec<_>>())?;
        }
        let is_kind = |kind: usize| kind < description.kinds.len();
        let fits = |operation: &Operation| is_kind(operation.receiver) && operation.produces.map_or(true, is_kind);
        let is_whole = !description.operations.is_empty() && description.operations.iter().all(fits);
        is_whole.then_some(description)
    }

    fn parse_description_line(&mut self, fields: &[&str]) -> Option<()> {
        match *fields {
            ["source", first, last, file] => {
                (self.lines, self.file) = ((first.parse().ok()?, last.parse().ok()?), file.into())
            }
            ["revision", number] => self.revision = number.parse().ok().filter(|number| *number <= REVISION)?,
            ["constructor", name] => self.constructors.push(name.into()),
            ["kind", "shared"] => self.kinds.push(Kind::Shared),
            ["kind", "unique"] => self.kinds.push(Kind::Unique),
            ["kind", "cloneable"] => self.kinds.push(Kind::Cloneable),
            ["kind", "guard"] => self.kinds.push(Kind::Guard),
            ["kind", "derived", parent] => {
                let parent = parent.parse().ok().filter(|parent| *parent < self.kinds.len())?;
                self.kinds.push(Kind::Derived(parent));
            }
            ["op", name, receiver, usage, produces, ref arguments @ ..] => self.operations.push(Operation {
                name: name.into(),
                receiver: receiver.parse().ok()?,
                consumes: usage == "consumes",
                produces: produces.parse().ok(),
                arguments: arguments
                    .iter()
                    .map(|text| Domain::parse(text))
                    .collect::<Option<_>>()?,
                is_ignored: false,
                failures: Vec::new(),
                may_block: false,
            }),
            ["ignored"] => self.operations.last_mut()?.is_ignored = true,
            ["failure", result] => self.operations.last_mut()?.failures.push(result.into()),
            ["may-block"] => self.operations.last_mut()?.may_block = true,
            ["may-leak"] => self.may_leak = true,
            ["scenario", text] => self.scenarios.push(text.into()),
            _ => return None,
        }
        Some(())
    }
}

impl Domain {
    fn parse(text: &str) -> Option<Domain> {
        let Some((first, last)) = text.split_once('-') else {
            return (text == "unique").then_some(Domain::Unique);
        };
        let (first, last) = (first.parse().ok()?, last.parse().ok()?);
        (first <= last).then_some(Domain::Range(first, last))
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{DESCRIPTION_HEADER_LINE}\nsource\t{}\t{}\t{}",
            self.lines.0,
            self.lines.1,
            replace_tabs_and_newlines(&self.file)
        )?;
        writeln!(f, "revision\t{}", self.revision)?;
        self.constructors
            .iter()
            .try_for_each(|name| writeln!(f, "constructor\t{name}"))?;
        for kind in &self.kinds {
            match kind {
                Kind::Shared => writeln!(f, "kind\tshared"),
                Kind::Unique => writeln!(f, "kind\tunique"),
                Kind::Cloneable => writeln!(f, "kind\tcloneable"),
                Kind::Guard => writeln!(f, "kind\tguard"),
                Kind::Derived(parent) => writeln!(f, "kind\tderived\t{parent}"),
            }?;
        }
        self.operations
            .iter()
            .try_for_each(|operation| write!(f, "{operation}"))?;
        if self.may_leak {
            writeln!(f, "may-leak")?;
        }
        self.scenarios
            .iter()
            .try_for_each(|text| writeln!(f, "scenario\t{}", replace_tabs_and_newlines(text)))
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usage = if self.consumes { "consumes" } else { "keeps" };
        let produces = self.produces.map_or("-".into(), |kind| kind.to_string());
        write!(f, "op\t{}\t{}\t{usage}\t{produces}", self.name, self.receiver)?;
        for domain in &self.arguments {
            match domain {
                Domain::Range(first, last) => write!(f, "\t{first}-{last}"),
                Domain::Unique => write!(f, "\tunique"),
            }?;
        }
        writeln!(f, "{}", if self.is_ignored { "\nignored" } else { "" })?;
        if self.may_block {
            writeln!(f, "may-block")?;
        }
        self.failures
            .iter()
            .try_for_each(|result| writeln!(f, "failure\t{}", replace_tabs_and_newlines(result)))
    }
}

fn replace_tabs_and_newlines(text: &str) -> String {
    text.replace(['\t', '\n', '\r'], " ")
}
