//! What only a fresh hunt shows: names from the running program, folded steps, and text that must not act on a terminal.

use crate::programs::{Place, dist, text};
use std::process::Command;

fn hunt(place: &Place, verdict: &str, program: &[&str]) -> String {
    let options = ["hunt", "--budget", "10m", "--fail-fast", "--fail-on", verdict, "--"];
    let (status, report) = place.run(&[&options, program].concat());
    assert_eq!(status, 1, "{report}");
    report
}

#[test]
fn steps_inside_rusts_mutex_are_one_step_of_a_named_thread() {
    let place = Place::new("folded");
    place.write("kinds.rs", include_str!("programs/kinds.rs"));
    // rustc links through a driver that is only in an installation.
    let mut rustc = Command::new(dist().join("bin/deadheat"));
    rustc.args(["rustc", "--edition", "2024", "-g", "kinds.rs"]);
    let output = rustc.current_dir(place.join(".")).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    let report = hunt(&place, "harmful", &["./kinds", "atomicity-violation"]);
    for part in ["T1 \"first\"", "T1 locks `kinds::SEATS`", "T2 unlocks `kinds::SEATS`"] {
        assert!(report.contains(part), "{part}: {report}");
    }
    assert!(
        !report.contains("atomically") && !report.contains("library/"),
        "{report}"
    );
}

#[test]
fn a_container_has_its_source_name_and_a_constrained_template_is_demangled() {
    let place = Place::new("source-names");
    place.build_with(
        "c++",
        "kinds.cpp",
        include_str!("programs/kinds.cpp"),
        &["-std=c++20", "-O1"],
    );
    let report = hunt(&place, "real", &["./kinds", "data-race"]);
    assert!(report.contains("on global `table` (`std::map<int, int>`)"), "{report}");
    assert!(
        report.contains("in remember") && !report.contains("_Z") && !report.contains("_M_"),
        "{report}"
    );
}

const ODD: &str = "#define _GNU_SOURCE\n#include <assert.h>\n#include <pthread.h>\nint n;\n\
    void *w(void *p) { pthread_setname_np(pthread_self(), \"\\033]0;name\\a\");\n\
    n++; /* \x1b]0;source\x07 */ return p; }\n\
    int main(void) { pthread_t a, b; pthread_create(&a, 0, w, 0); pthread_create(&b, 0, w, 0);\n\
    pthread_join(a, 0); pthread_join(b, 0); assert(n == 2 && \"\x1b]0;message\x07\"); }\n";

#[test]
fn control_characters_are_escaped_and_the_replay_command_can_be_pasted() {
    let place = Place::new("odd");
    let directory = "x$(touch MARK) '\x07";
    std::fs::create_dir(place.join(directory)).unwrap();
    let program = place.join(directory).join("odd");
    std::fs::rename(place.build_with("cc", "odd.c", ODD, &["-w", "-O1"]), &program).unwrap();
    // With colours forced, nothing strips escape sequences on their way out.
    let mut tool = place.tool(&["hunt", "--runs", "4", "--", program.to_str().unwrap()]);
    let coloured = text(&tool.env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR").output().unwrap());
    assert!(
        !coloured.contains("\x1b]") && !coloured.contains('\x07'),
        "{coloured:?}"
    );
    for origin in ["name", "source", "message"] {
        assert!(
            coloured.contains(&format!("\\u{{1b}}]0;{origin}")),
            "{origin}: {coloured}"
        );
    }
    let report = anstream::adapter::strip_str(&coloured).to_string();
    let arguments = report
        .lines()
        .find_map(|line| line.strip_prefix("  replay: deadheat "))
        .unwrap();
    let tool = place.tool(&[]);
    let mut bash = Command::new("bash");
    bash.arg("-c")
        .arg(format!("\"$0\" {arguments}"))
        .arg(tool.get_program());
    bash.envs(tool.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let replayed = bash.current_dir(place.join(".")).output().unwrap();
    assert!(replayed.status.success(), "{}", text(&replayed));
    assert!(!place.join("MARK").exists());
}
