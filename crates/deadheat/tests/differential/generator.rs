//! Generates programs in which two threads make an access each, and knows whether they race.

use proptest::prelude::*;
use proptest::sample::select;
use serde::Deserialize;

/// Calls that order nothing. Each thread makes one between its access and its part of the ordering.
const UNRELATED: [&str; 14] = [
    "",
    "",
    r#"fclose(fopen(path("unrelated"), "r"));"#,
    r#"struct stat s; sink = stat(path("unrelated"), &s);"#,
    r#"sink = access("/nonexistent", F_OK);"#,
    r#"int d = open("/dev/null", O_WRONLY); send_byte(d); close(d);"#,
    r#"closedir(opendir("/usr"));"#,
    "int e[2]; sink = pipe(e); send_byte(e[1]); receive_byte(e[0]);",
    r#"receive_byte(holding("x"));"#,
    "sink = (long)malloc(100); free((void *)sink);",
    r#"printf("%ld\n", sink & 0); fflush(stdout);"#,
    "struct timespec t; clock_gettime(CLOCK_MONOTONIC, &t);",
    r#"sink = (long)getenv("HOME");"#,
    "usleep(100);",
];

/// The language of an executable.
#[derive(Clone, Copy, Debug)]
pub enum Dialect {
    C,
    Cxx { standard: u32, has_libcxx: bool },
}

impl Dialect {
    fn has(self, since: u32, only_libstdcxx: bool) -> bool {
        match self {
            Dialect::C => since == 0,
            Dialect::Cxx { standard, has_libcxx } => since <= standard && !(has_libcxx && only_libstdcxx),
        }
    }
}

/// A row of `accesses.toml`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Access {
    since: u32,
    only_libstdcxx: bool,
    conflict: bool,
    /// The second access frees the memory, so a lock that may let it go first does not make the program correct.
    frees: bool,
    data: String,
    set_up: String,
    first: String,
    second: String,
}

/// A row of `orderings.toml`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Ordering {
    since: u32,
    only_libstdcxx: bool,
    orders: bool,
    /// What is sent arrives only when the first thread ends.
    is_at_exit: bool,
    data: String,
    set_up: String,
    enter: String,
    leave: String,
    send: String,
    receive: String,
}

#[derive(Deserialize)]
struct Table<Row> {
    rows: Vec<Row>,
}

#[derive(Clone, Debug)]
pub struct Program {
    access: Access,
    ordering: Ordering,
    unrelated: [&'static str; 2],
    /// The first thread makes its access after its part of the ordering.
    is_late: bool,
}

impl Program {
    pub fn any(dialect: Dialect) -> impl Strategy<Value = Program> {
        let mut accesses = toml::from_str::<Table<Access>>(include_str!("accesses.toml"))
            .unwrap()
            .rows;
        let mut orderings = toml::from_str::<Table<Ordering>>(include_str!("orderings.toml"))
            .unwrap()
            .rows;
        accesses.retain(|row| dialect.has(row.since, row.only_libstdcxx));
        orderings.retain(|row| dialect.has(row.since, row.only_libstdcxx));
        let unrelated = [select(&UNRELATED[..]), select(&UNRELATED[..])];
        (
            select(accesses),
            select(orderings),
            unrelated,
            prop::bool::weighted(0.5),
        )
            .prop_map(|(access, ordering, unrelated, is_late)| Program {
                access,
                ordering,
                unrelated,
                is_late,
            })
    }

    pub fn is_racy(&self) -> bool {
        let Ordering { send, enter, .. } = &self.ordering;
        // A thread cannot be late for its own end.
        let can_be_late = !(self.ordering.is_at_exit || send.is_empty() && enter.is_empty());
        self.access.conflict
            && (!self.ordering.orders || self.is_late && can_be_late || self.access.frees && !enter.is_empty())
    }

    /// Its data and its three functions, whose names end with this number.
    pub fn source(&self, number: usize) -> String {
        let (Program { access, ordering, .. }, [before_send, after_receive]) = (self, self.unrelated);
        let (
            Access { first, second, .. },
            Ordering {
                enter,
                leave,
                send,
                receive,
                ..
            },
        ) = (access, ordering);
        let first = match self.is_late {
            true => format!("{enter} {leave} {{ {send} }}\n  {{ {before_send} }}\n  {{ {first} }}"),
            false => format!("{enter}\n  {{ {first} }}\n  {{ {before_send} }}\n  {leave} {{ {send} }}"),
        };
        let second = format!("{{ {receive} }} {enter}\n  {{ {after_receive} }}\n  {{ {second} }}\n  {leave}");
        format!(
            "{}\n{}\nstatic void set_up$(void) {{ {} {} }}\n\
             static void *first$(void *unused) {{\n  {first}\n  return unused;\n}}\n\
             static void *second$(void *has_joined) {{\n  {second}\n  return has_joined;\n}}\n",
            access.data, ordering.data, access.set_up, ordering.set_up
        )
        .replace('$', &number.to_string())
    }
}

/// The source of an executable that runs the program whose number is its argument.
pub fn executable(programs: &[Program]) -> String {
    let numbered = || programs.iter().enumerate();
    let sources = String::from_iter(numbered().map(|(number, program)| program.source(number)));
    let cases = String::from_iter(
        numbered().map(|(n, _)| format!("  case {n}: return run(set_up{n}, first{n}, second{n});\n")),
    );
    let prelude = include_str!("prelude.h");
    format!(
        "{prelude}{sources}int main(int count, char **words) {{\n  switch (atoi(words[count - 1])) {{\n{cases}  }}\n  return 2;\n}}\n"
    )
}
