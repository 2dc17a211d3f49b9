//! `--shard` and `deadheat merge`.

use super::project::{Project, Report};
use crate::programs::Place;
use serde_json::Value;
use std::collections::BTreeSet;

/// The first letter of its argument, or else of its file name, chooses what two threads do. With `B`, a lost update fails.
pub const SOURCE: &str = r#"
#include <pthread.h>
#include <string.h>
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
volatile int apples, beans, guarded;
static void *count_apples(void *p) { apples = 1; return p; }
static void *count_beans(void *p) { beans++; return p; }
static void *count_safely(void *p) { pthread_mutex_lock(&lock); guarded++; pthread_mutex_unlock(&lock); return p; }
int main(int count, char **words) {
    char kind = count > 1 ? words[1][0] : strrchr(words[0], '/')[1];
    if (kind == 's') return 0;
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], 0, kind == 'a' ? count_apples : (kind | 32) == 'b' ? count_beans : count_safely, 0);
    for (int i = 0; i < 2; i++) pthread_join(threads[i], 0);
    return kind == 'B' && beans != 2;
}
"#;

/// With three shards, each of the first three goes to another one.
pub const TESTS: [&str; 5] = ["./a1", "./a2", "./b", "./clean", "./single"];
pub const QUICK: [&str; 2] = ["--runs=1", "--walks=0"];

pub fn project(name: &str) -> Project {
    let place = Place::new(&format!("suites-{name}"));
    let program = place.build("program", SOURCE);
    for test in TESTS {
        std::fs::copy(&program, place.join(test)).unwrap();
    }
    Project(place)
}

pub fn suite(project: &Project, options: &[&str]) -> Report {
    project.test(&[&TESTS[..], &QUICK, options].concat())
}

/// Each proven finding's cause, verdict and tests.
pub fn findings(report: &Report) -> BTreeSet<String> {
    let all = report.json["findings"].as_array().unwrap().iter();
    let proven = all.filter(|finding| finding["verdict"] != "suspected");
    proven
        .map(|finding| {
            let tests = finding["tests"].as_array().into_iter().flatten();
            let tests: BTreeSet<String> = tests.map(Value::to_string).collect();
            format!("{} {} {tests:?}", finding["cause"], finding["verdict"])
        })
        .collect()
}

pub fn statuses(report: &Report) -> Vec<(&Value, &Value)> {
    report.tests().map(|test| (&test["name"], &test["status"])).collect()
}

fn merge(project: &Project, out: &str, stores: &[&str]) -> Report {
    project.json("merge", &[&["--store", out], stores].concat())
}

fn assert_every_finding_replays(project: &Project, report: &Report, store: &str) {
    let all = report.json["findings"].as_array().unwrap();
    for finding in all.iter().filter(|finding| finding["verdict"] != "suspected") {
        let (_, text) = project
            .0
            .run(&["replay", "--store", store, finding["id"].as_str().unwrap()]);
        let variable = finding["object"]["name"].as_str().unwrap();
        assert!(
            text.contains(&format!("`{variable}`")) && text.contains("same schedule"),
            "{text}"
        );
    }
}

#[test]
fn the_merge_of_a_suites_shards_is_the_suite() {
    let project = project("shards");
    let whole = suite(&project, &["--store=whole"]);
    assert_eq!(
        (whole.causes().len(), whole.is_complete()),
        (2, true),
        "{:#}",
        whole.json
    );
    for index in 1..=3 {
        let shard = suite(
            &project,
            &[&format!("--shard={index}/3"), &format!("--store=shards/{index}")],
        );
        assert!(shard.json["notices"][0].as_str().unwrap().contains(" of 5 tests"));
    }
    let merged = merge(&project, "out", &["shards/3", "shards/1", "shards/2"]);
    assert_eq!((merged.status, merged.is_complete()), (1, true));
    assert_eq!(
        (findings(&merged), statuses(&merged)),
        (findings(&whole), statuses(&whole))
    );
    assert_every_finding_replays(&project, &merged, "out");
    for (out, stores) in [("out", "shards"), ("out", "out"), ("other", "shards"), ("third", "out")] {
        assert_eq!(merge(&project, out, &[stores]).json, merged.json, "{stores} into {out}");
    }
    let stored = project.json("report", &["--all", "--store=out"]);
    assert_eq!((findings(&stored), stored.is_complete()), (findings(&whole), true));

    // A shard that ran twice counts once.
    suite(&project, &["--shard=2/3", "--store=again"]);
    let twice = merge(&project, "out", &["shards", "again"]);
    assert_eq!(
        (findings(&twice), statuses(&twice)),
        (findings(&whole), statuses(&whole))
    );
    assert_eq!(twice.json["stats"]["runs"], merged.json["stats"]["runs"]);

    lost_shards_are_named(&project);
    other_jobs_are_refused(&project);
}

fn lost_shards_are_named(project: &Project) {
    let assert_lacks_the_third = |stores: &[&str], note: &str| {
        let merged = merge(
            project,
            "partial",
            &[&["shards/1", "shards/2", "--fail-on=harmful"], stores].concat(),
        );
        let notices = merged.json["notices"].to_string();
        assert!(
            notices.contains("shard 3 of 3 is missing") && notices.contains(note),
            "{notices}"
        );
        assert_eq!(merged.json["stats"]["remaining"][0]["reason"], "missing-shards");
        assert_eq!((merged.status, merged.is_complete()), (3, false));
        assert!(!project.json("report", &["--all", "--store=partial"]).is_complete());
    };
    assert_lacks_the_third(&["nowhere"], "nowhere does not exist");
    assert_lacks_the_third(&["whole"], "whole has no finished shard");
    project.must("sh", &["-c", "cp -r shards/3 cut && truncate -s -5 cut/shards/*"]);
    assert_lacks_the_third(&["cut"], "is damaged");
    project.must("sh", &["-c", "cp -r shards/3 junk && echo junk > junk/store.sqlite"]);
    assert_lacks_the_third(&["junk"], "junk is damaged");
    let status = |options: &[&str]| merge(project, "used", &[&["--exit-code=0"], options].concat()).status;
    assert_eq!([status(&["shards"]), status(&["shards/1"])], [0, 3]);
    let stored = project.json("report", &["--all", "--store=used"]);
    assert!(
        stored
            .tests()
            .all(|test| TESTS.iter().any(|name| name.ends_with(test["name"].as_str().unwrap())))
    );
    let notices = merge(project, "lost", &["junk"]).json["notices"].to_string();
    assert!(notices.contains("the run of F1 was in a damaged store"), "{notices}");
    let (_, junit) = project
        .0
        .run(&["merge", "--store=partial", "shards/1", "--format=junit"]);
    assert!(junit.contains("<error message=\"left: 2 missing shards\""), "{junit}");
}

fn other_jobs_are_refused(project: &Project) {
    let assert_refused = |options: &[&str], reason: &str| {
        suite(project, &[options, &["--store=odd"]].concat());
        let (status, text) = project.0.run(&["merge", "--store=refused", "shards/1", "odd"]);
        assert!(
            status == 3 && text.contains("shards/1 and odd") && text.contains(reason),
            "{text}"
        );
        assert!(!project.0.join("refused").exists());
    };
    assert_refused(&["--shard=9/9"], "into 3 shards and the other into 9");
    assert_refused(&["--shard=3/3", "--filter=^[as]"], "different tests");
    project.0.build("single", "int main(void) { return 0; }");
    assert_refused(&["--shard=3/3", "--filter=single"], "different builds of single");
}

#[test]
fn a_finding_is_fixed_only_if_the_shard_with_its_test_says_so() {
    let project = project("shards-baseline");
    let tests = |options: &[&str]| project.test(&[&["./b", "./single"], &QUICK[..], options].concat());
    project
        .0
        .write("known.json", &tests(&["--store=whole"]).json.to_string());
    project.0.write("rules", "race:count_beans\nrace:nowhere\n");
    for index in 1..=2 {
        let (shard, store) = (format!("--shard={index}/2"), format!("--store=shards/{index}"));
        tests(&[&shard, &store, "--baseline=known.json"]);
        tests(&[&shard, &format!("--store=quiet/{index}"), "--suppressions=rules"]);
    }
    let status = |stores| merge(&project, "out", &[stores]).json["stats"]["baseline"][0]["status"].clone();
    assert_eq!([status("shards"), status("shards/2")], ["known", "not-checked"]);
    let quiet = merge(&project, "out", &["quiet"]);
    let notices = quiet.json["notices"].as_array().unwrap().iter().map(Value::to_string);
    let unused: Vec<String> = notices.filter(|notice| notice.contains("matched nothing")).collect();
    assert!(
        quiet.status == 0 && unused.len() == 1 && unused[0].contains("nowhere"),
        "{:#}",
        quiet.json
    );
}

#[test]
fn shards_of_inputs_find_what_the_list_does_and_shards_of_a_hunt_have_their_own_seeds() {
    let project = project("shards-inputs");
    project.0.write("list", "a\nb\nclean\n");
    let hunt = |options: &[&str], input: &[&str]| {
        project.json("hunt", &[&QUICK[..], options, &["--", "./program"], input].concat())
    };
    let whole = hunt(&["--inputs=list", "--store=whole"], &[]);
    // One shard gets no input.
    for index in 1..=4 {
        hunt(
            &["--inputs=list", &format!("--shard={index}/4"), "--shard-times=whole"],
            &[],
        );
    }
    let merged = merge(&project, ".deadheat", &[".deadheat"]);
    assert_eq!((merged.causes().len(), findings(&merged)), (2, findings(&whole)));
    assert_eq!(
        (merged.is_complete(), &merged.json["stats"]["inputs"]["known"]),
        (true, &3.into())
    );
    assert_every_finding_replays(&project, &merged, ".deadheat");

    // Two inputs show one bug: the report names the one that is replayed.
    project.0.write("twice", "almond\napricot\n");
    for shard in ["1", "2"] {
        hunt(
            &[
                "--inputs=twice",
                &format!("--shard={shard}/2"),
                &format!("--store=same/{shard}"),
            ],
            &[],
        );
    }
    let input = merge(&project, "both", &["same"]).json["findings"][0]["input"].to_string();
    let (_, replayed) = project.0.run(&["replay", "--store=both", "F1"]);
    let named = |text: &str| ["almond", "apricot"].map(|argument| text.contains(argument));
    assert!(named(&replayed).contains(&true), "{replayed}");
    assert_eq!(named(&input), named(&replayed), "{input} {replayed}");

    let seeds = [1, 2].map(|index| {
        let (shard, store) = (format!("--shard={index}/2"), format!("--store=seeds/{index}"));
        project.json(
            "hunt",
            &["--runs=4", "--walks=0", &shard, &store, "--", "./program", "B"],
        )
    });
    let [first, second] = seeds.each_ref().map(|shard| &shard.json["findings"][0]["replay"]);
    assert!(first.is_string() && second.is_string() && first != second);
    let merged = merge(&project, "out", &["seeds"]);
    assert_eq!(merged.causes().len(), 1);
    assert_eq!(merged.json["stats"]["candidates"], seeds[0].json["stats"]["candidates"]);
    assert!(seeds.iter().all(|shard| findings(shard).is_subset(&findings(&merged))));
}

#[test]
fn slices_of_a_scan_have_its_warnings_except_those_between_two_slices() {
    let project = Project(Place::new("suites-shards-scan"));
    project.must("mkdir", &["core", "drivers"]);
    let sources = [
        ("core/base", "int base, both; void entry_base(void) { base++; }"),
        (
            "drivers/a",
            "extern int both; int a; void entry_a(void) { a++; } void write_both(void) { both = 1; }",
        ),
        (
            "drivers/b",
            "extern int both; int b; void entry_b(void) { b++; } int read_both(void) { return both; }",
        ),
    ];
    let entry = |(name, text)| {
        let file = project.0.write(&format!("{name}.c"), text);
        serde_json::json!({"directory": project.0.join(""), "file": file, "arguments": ["cc", "-c", file]})
    };
    project
        .0
        .write("commands.json", &Value::from(sources.map(entry).to_vec()).to_string());
    let scan = |options: &[&str]| {
        let entries = ["--entry=entry_*", "--entry=write_both", "--entry=read_both"];
        project.json(
            "scan",
            &[
                &["--compile-commands=commands.json", "--core=core"],
                &entries[..],
                options,
            ]
            .concat(),
        )
    };
    let pairs = |report: &Report| -> Vec<String> {
        let functions = |finding: &Value| [0, 1].map(|n| finding["accesses"][n]["function"].to_string()).join(" ");
        let mut pairs: Vec<String> = report.json["findings"]
            .as_array()
            .unwrap()
            .iter()
            .map(functions)
            .collect();
        pairs.sort();
        pairs
    };
    let (between, within): (Vec<_>, Vec<_>) = pairs(&scan(&[]))
        .into_iter()
        .partition(|pair| pair.contains("read_both"));
    assert!(!between.is_empty() && within.len() >= 4, "{within:?}");
    for shard in ["--shard=1/2", "--shard=2/2"] {
        assert!(!pairs(&scan(&[shard, "--entry=misspelt"])).is_empty());
    }
    let merged = merge(&project, "out", &[".deadheat"]);
    assert_eq!((merged.status, pairs(&merged)), (0, within));
    let notices = merged.json["notices"].to_string();
    assert!(
        notices.contains("in 2 slices") && notices.contains("misspelt") && !notices.contains("_both"),
        "{notices}"
    );
    assert_eq!(project.json("report", &["--store=out"]).json, merged.json);
    assert!(
        project
            .0
            .run(&["replay", "--store=out", "F1"])
            .1
            .contains("hunt --scan")
    );
    assert_eq!(merge(&project, "out", &[".deadheat/shard-1-of-2"]).status, 3);
    project.edit("core/base.c", |text| text.replace("++", "--"));
    scan(&["--shard=2/2", "--store=changed"]);
    let (_, text) = project.0.run(&["merge", "--store=out", "out", "changed"]);
    assert!(text.contains("different builds of core/base.c"), "{text}");
}

#[test]
fn a_variable_that_two_slices_warn_of_is_one_confident_warning() {
    let project = Project(Place::new("suites-shards-one-warning"));
    project.0.write("core.c", "int calls;");
    for name in ["a", "b"] {
        let source = format!("extern int calls; void entry_{name}(void) {{ calls++; }}");
        project.0.write(&format!("{name}.c"), &source);
    }
    assert_eq!(project.0.run(&["cc", "-g", "-c", "core.c", "a.c", "b.c"]).0, 0);
    for shard in ["--shard=1/2", "--shard=2/2"] {
        let slice = project.json("scan", &["--core=core.o", "--entry=entry_*", shard, "a.o", "b.o"]);
        assert_eq!(slice.json["findings"][0]["confident"], true);
    }
    let merged = merge(&project, "out", &[".deadheat"]).json;
    let pairs = merged["findings"].as_array().unwrap();
    let confident = pairs.iter().filter(|pair| pair["confident"] == true);
    assert!(pairs.len() > 1 && confident.count() == 1, "{merged:#}");
}
