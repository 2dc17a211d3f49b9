//! A test's operations and rules, and their text. Each line has a keyword and fields, separated by tabs.

use std::fmt;

/// The first line of a description.
const HEADER: &str = "deadheat-api\t1";
/// What this copy of the crate can do. Users commit their copies, so deadheat also serves those that state no revision. From 2 on, a
/// thread can make calls while it has guards, and a test makes [single serial runs](super::ORDER).
pub const REVISION: u32 = 2;

/// The numbers from which an argument is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Domain {
    /// One of these, both included. The first ones are used most.
    Range(u8, u8),
    /// A number that no other such argument of the scenario has.
    Unique,
}

/// What operations are called on. The first kind of a test is its shared object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// All threads use it.
    Shared,
    /// A handle that only one thread can have.
    Unique,
    /// A handle of which each thread gets a clone.
    Cloneable,
    /// A handle that is made for each thread from the object of this earlier kind.
    Derived(usize),
    /// A guard or a pending future. A call acts on the newest one of its kind that the thread has.
    Guard,
}

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Its name, with those of its handle and guard in front.
    pub name: String,
    /// The kind that it is called on.
    pub receiver: usize,
    /// The receiver is gone afterwards.
    pub consumes: bool,
    /// The kind of which it gives the thread a new object.
    pub produces: Option<usize>,
    /// Its arguments.
    pub arguments: Vec<Domain>,
    /// Its result is not compared.
    pub is_ignored: bool,
    /// A call whose result begins with one of these may count as not made.
    pub failures: Vec<String>,
    /// A call may stay blocked although it would return if it were started afresh.
    pub may_block: bool,
}

/// A generated test, without its code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// See [`REVISION`].
    pub revision: u32,
    /// The names of the constructors after the first.
    pub constructors: Vec<String>,
    /// The source file that defines it, as the compiler names it.
    pub file: String,
    /// The lines of its constructor and of its `run`.
    pub lines: (u32, u32),
    /// See [`Kind`].
    pub kinds: Vec<Kind>,
    /// See [`Operation`].
    pub operations: Vec<Operation>,
    /// Payloads may outlive the structure.
    pub may_leak: bool,
    /// The only scenarios to try, if the test names any.
    pub scenarios: Vec<String>,
}

impl Description {
    /// The number of the operation with this name.
    pub fn find(&self, name: &str) -> Option<usize> {
        self.operations.iter().position(|operation| operation.name == name)
    }

    /// Whether the objects of this kind are guards or futures.
    pub fn is_guard(&self, kind: usize) -> bool {
        self.kinds[kind] == Kind::Guard
    }

    /// Reads the text. None if it is damaged, or of another version.
    pub fn parse(text: &str) -> Option<Description> {
        let mut lines = text.lines();
        lines.next().filter(|line| *line == HEADER)?;
        let mut description = Description::default();
        for line in lines {
            description.add(&line.split('\t').collect::<Vec<_>>())?;
        }
        let is_kind = |kind: usize| kind < description.kinds.len();
        let fits = |operation: &Operation| is_kind(operation.receiver) && operation.produces.map_or(true, is_kind);
        let is_whole = !description.operations.is_empty() && description.operations.iter().all(fits);
        is_whole.then_some(description)
    }

    fn add(&mut self, fields: &[&str]) -> Option<()> {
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
            "{HEADER}\nsource\t{}\t{}\t{}",
            self.lines.0,
            self.lines.1,
            one_line(&self.file)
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
            .try_for_each(|text| writeln!(f, "scenario\t{}", one_line(text)))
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
            .try_for_each(|result| writeln!(f, "failure\t{}", one_line(result)))
    }
}

fn one_line(text: &str) -> String {
    text.replace(['\t', '\n', '\r'], " ")
}
