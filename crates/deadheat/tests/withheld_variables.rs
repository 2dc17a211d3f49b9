//! Stores and bundles hold only the values of the environment variables that a run asks for by name.

use crate::programs::{Place, text};
use std::path::Path;
use std::process::Command;

const SECRET: (&str, &str) = ("UNREAD", "made-up-value-4711");
const MODE: (&str, &str) = ("MODE", "racy-mode-0815");

/// A program that has a race if the condition holds.
fn racing_if(condition: &str) -> String {
    format!(
        r#"#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
extern char **environ;
int hits;
static void *count(void *unused) {{ hits++; return unused; }}
static int is_racy(const char *mode) {{ return mode && !strcmp(mode, "racy-mode-0815"); }}
static const char *walk(const char *prefix) {{
    for (char **entry = environ; *entry; entry++)
        if (!strncmp(*entry, prefix, strlen(prefix))) return *entry + strlen(prefix);
    return 0;
}}
int main(int words, char **word) {{
    pthread_t thread;
    pthread_create(&thread, 0, count, 0);
    if ({condition}) count(0);
    pthread_join(thread, 0);
}}
"#
    )
}

/// Runs the tool with these further variables, checks its exit status, and returns all that it wrote.
#[track_caller]
fn run(place: &Place, variables: &[(&str, &str)], arguments: &[&str], status: i32) -> String {
    let output = place.tool(arguments).envs(variables.iter().copied()).output().unwrap();
    assert_eq!(output.status.code(), Some(status), "{}", text(&output));
    text(&output)
}

fn hunt(place: &Place, variables: &[(&str, &str)]) -> String {
    run(place, variables, &["hunt", "--runs", "40", "--", "./race"], 1)
}

/// Whether a file, or any file below a directory, contains the value.
fn holds(path: &Path, (_, value): (&str, &str)) -> bool {
    let found = Command::new("grep").args(["-rqaF", value]).arg(path).status().unwrap();
    assert_ne!(found.code(), Some(2), "{} cannot be read", path.display());
    found.success()
}

/// The names that the tool has listed as kept.
fn listed(printed: &str) -> Vec<&str> {
    let list = printed
        .lines()
        .find_map(|line| line.split_once("keeps the values of these environment variables: "));
    list.expect(printed).1.split(", ").collect()
}

/// Bundles F1 into `F1.tar.gz`, and returns the directory with its contents.
fn bundle(place: &Place, variables: &[(&str, &str)]) -> std::path::PathBuf {
    run(place, variables, &["bundle", "F1"], 0);
    std::fs::create_dir(place.join("bundle")).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(place.join("F1.tar.gz"));
    assert!(tar.arg("-C").arg(place.join("bundle")).status().unwrap().success());
    place.join("bundle")
}

#[test]
fn only_what_is_read_by_name_is_kept_and_listed() {
    let place = Place::new("withheld-getenv");
    place.build("race", &racing_if(r#"!walk("ABSENT=") && is_racy(getenv("MODE"))"#));
    let printed = hunt(&place, &[SECRET, MODE]);
    assert!(listed(&printed).contains(&MODE.0) && !listed(&printed).contains(&SECRET.0));
    assert!(!holds(&place.join(".deadheat"), SECRET));
    run(&place, &[], &["replay", "F1"], 0);
    let contents = bundle(&place, &[SECRET]);
    assert!(holds(&contents, MODE) && !holds(&contents, SECRET));
    run(&place, &[], &["replay", "F1.tar.gz"], 0);
}

#[test]
fn a_replay_has_the_recorded_addresses() {
    let place = Place::new("withheld-addresses");
    let prints = r#"dprintf(1, "at %p %p\n", (void *)&thread, (void *)getenv("ZONE"))"#;
    place.build("race", &format!("#include <stdio.h>\n{}", racing_if(prints)));
    let long = "long".repeat(1000);
    let recorded = [("UNREAD", &*long), ("ZONE", "1")];
    hunt(&place, &recorded);
    let addresses = |variables: &[(&str, &str)]| {
        let printed = run(&place, variables, &["replay", "F1"], 0);
        printed.lines().find(|line| line.starts_with("at ")).unwrap().to_owned()
    };
    assert_eq!(addresses(&[]), addresses(&recorded));
    assert_eq!(addresses(&[SECRET]), addresses(&recorded));
}

#[test]
fn a_value_that_is_found_by_walking_comes_from_the_environment_of_the_replay() {
    let place = Place::new("withheld-walk");
    place.build("race", &racing_if(r#"is_racy(walk("MODE="))"#));
    hunt(&place, &[MODE]);
    assert!(!holds(&place.join(".deadheat"), MODE));
    run(&place, &[MODE], &["replay", "F1"], 0);
    let printed = run(&place, &[], &["replay", "F1"], 3);
    assert!(printed.contains("nor set now: MODE."), "{printed}");
    assert!(!holds(&bundle(&place, &[MODE]).join("manifest.json"), MODE));
    run(&place, &[MODE], &["replay", "F1.tar.gz"], 0);
}

#[test]
fn child_processes_and_shells_ask_too() {
    let place = Place::new("withheld-children");
    let child = r#"#include <stdlib.h>
int main(void) { return !getenv("OF_CHILD") || *getenv("OF_CHILD") != '1'; }
"#;
    place.build("child", child);
    place.write("check.sh", "test \"$OF_SCRIPT\" = 1\n");
    let command = r#"!system("test $OF_COMMAND = 1 && sh check.sh && exec ./child")"#;
    place.build("race", &racing_if(command));
    let variables = [SECRET, ("OF_CHILD", "1"), ("OF_SCRIPT", "1"), ("OF_COMMAND", "1")];
    let printed = hunt(&place, &variables);
    for (name, _) in &variables[1..] {
        assert!(listed(&printed).contains(name), "{printed}");
    }
    assert!(!holds(&place.join(".deadheat"), SECRET));
    run(&place, &[], &["replay", "F1"], 0);
}

#[test]
fn a_fixed_program_gets_a_further_variable() {
    let place = Place::new("withheld-verify");
    place.build("race", &racing_if("1"));
    hunt(&place, &[SECRET, MODE]);
    place.build(
        "race",
        &racing_if(r#"!is_racy(getenv("MODE")) ? (abort(), 0) : !!getenv("ABSENT")"#),
    );
    let output = place
        .tool(&["verify", "F1", "--runs", "40"])
        .envs([SECRET, MODE])
        .output();
    let printed = text(&output.unwrap());
    assert!(!printed.contains("abort"), "{printed}");
    assert!(holds(&place.join(".deadheat/store.sqlite"), MODE) && !holds(&place.join(".deadheat"), SECRET));
}

#[test]
fn a_test_command_keeps_its_settings_but_no_copy_of_a_secret() {
    let place = Place::new("withheld-command");
    place.build("race", &racing_if(r#"is_racy(walk("MODE="))"#));
    place.write("tests.sh", "MODE=racy-mode-0815 URL=db://me:$UNREAD@host ./race\n");
    run(&place, &[SECRET], &["test", "--command", "sh tests.sh"], 1);
    assert!(!holds(&place.join(".deadheat"), SECRET));
    run(&place, &[], &["replay", "F1"], 0);
}

#[test]
fn shards_and_their_merge_keep_no_secret() {
    let place = Place::new("withheld-shards");
    place.build("race", &racing_if(r#"is_racy(getenv("MODE"))"#));
    for (shard, store) in [("1/2", "shards/1"), ("2/2", "shards/2")] {
        let arguments = [
            "hunt", "--runs", "40", "--shard", shard, "--store", store, "--", "./race",
        ];
        run(&place, &[SECRET, MODE], &arguments, 1);
    }
    let printed = run(&place, &[], &["merge", "shards"], 1);
    assert!(listed(&printed).contains(&MODE.0), "{printed}");
    assert!(!holds(&place.join("."), SECRET));
    run(&place, &[], &["replay", "F1"], 0);
}
