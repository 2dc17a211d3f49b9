//! "Clean" and "complete" need evidence, and nothing that a run has shown is lost.

mod commands;
mod hunts;
mod library_calls;

use crate::programs::{Place, guide, text};
use serde_json::Value;

/// A directory with `counter.c`, and with `t.c`, whose `main` has this body.
fn project(name: &str, body: &str) -> Place {
    let place = Place::new(name);
    place.write("counter.c", include_str!("inputs/counter.c"));
    let headers = [
        "assert",
        "dlfcn",
        "fcntl",
        "netinet/in",
        "pthread",
        "stdatomic",
        "stdio",
        "stdlib",
        "unistd",
    ];
    let headers = String::from_iter(headers.map(|header| format!("#include <{header}.h>\n")));
    place.write(
        "t.c",
        &format!("{headers}int add_twice(void);\nint main(int argc, char **argv) {{\n{body}\n}}\n"),
    );
    place
}

/// Builds `t` with these flags.
fn build(place: &Place, flags: &str) {
    guide::run(
        place,
        &format!("deadheat cc -g -O1 -pthread {flags} t.c counter.c -o t"),
    );
}

/// The exit status and the JSON report of a command.
fn report(place: &Place, arguments: &[&str]) -> (i32, Value) {
    let words = [&arguments[..1], &["--format=json"], &arguments[1..]].concat();
    let output = place.tool(&words).output().unwrap();
    let json = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    (output.status.code().unwrap(), json)
}

/// The reasons for which a test or a hunt is incomplete.
fn reasons(of: &Value) -> Vec<&str> {
    let remaining = of["remaining"].as_array().unwrap().iter();
    remaining.map(|left| left["reason"].as_str().unwrap()).collect()
}
