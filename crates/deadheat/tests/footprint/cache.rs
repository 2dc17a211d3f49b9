//! `deadheat test` reuses a search only as long as it would find the same.

use super::project::Project;
use crate::programs::text;
use serde_json::Value;

const BUILD: &str = "deadheat cc -g -O1 -pthread rare.c table.c -L. -lshared -Wl,-rpath,$PWD -o rare";
const SHARED: &str = "deadheat cc -g -O1 -shared -fPIC shared.c -o libshared.so";
const TESTS: &str = "add_test(rare rare 0)\nset_tests_properties(rare PROPERTIES ENVIRONMENT SETTING=0)\n";

/// The exit status, and whether the search was reused.
fn test(project: &Project, cache: &str) -> (Option<i32>, bool) {
    let options = std::fs::read_to_string(project.place.join("options")).unwrap();
    let mut command = project
        .place
        .tool(&["test", ".", "--format=json", "--suppressions=known"]);
    command.args(options.split(' ')).args(["--store", cache]);
    let output = command.env("GITHUB_RUN_ID", cache).output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    (output.status.code(), report["tests"][0]["reused"].is_string())
}

#[test]
fn the_cache_never_hides_a_bug() {
    let files = [
        ("rare.c", include_str!("subjects/rare.c")),
        ("limit.h", "static inline int limit(void) { return 0; }\n"),
        ("table.c", "const int table[] = {0, 0};\n"),
        ("data", "0"),
        ("shared.c", "int shared(void) { return 0; }\n"),
        ("CTestTestfile.cmake", TESTS),
        ("options", "--memory-model=sc"),
        ("known", "race:counter\n"),
    ];
    let project = Project::new("cache", &files);
    project.shell(&format!("{SHARED}; {BUILD}"));
    assert_eq!(test(&project, "clean"), (Some(0), false));
    // As after a fresh checkout.
    project.shell(&format!(
        "touch *; {SHARED}; {BUILD}; mkdir good; cp rare libshared.so good"
    ));

    let changes = [
        ("rare.c", "zero + 0", "zero + 1", BUILD),
        ("limit.h", "0", "1", BUILD),
        ("table.c", "0", "1", BUILD),
        ("data", "0", "1", ":"),
        ("shared.c", "0", "1", SHARED),
        ("CTestTestfile.cmake", "rare 0", "rare 1", ":"),
        ("CTestTestfile.cmake", "SETTING=0", "SETTING=1", ":"),
        ("options", "=sc", "=c11", ":"),
    ];
    for (number, (file, from, to, build)) in changes.into_iter().enumerate() {
        let cache = format!("cache{number}");
        project.shell(&format!("cp -r clean {cache}"));
        assert_eq!(test(&project, &cache), (Some(0), true), "before {to} in {file}");
        let before = std::fs::read_to_string(project.place.join(file)).unwrap();
        project.edit(file, from, to);
        project.shell(build);
        assert_eq!(test(&project, &cache), (Some(1), false), "after {to} in {file}");
        project.place.write(file, &before);
        project.shell("cp good/* .");
    }

    project.edit("CTestTestfile.cmake", "SETTING=0", "\"SETTING=0;RACE=1\"");
    assert_eq!(test(&project, "clean"), (Some(0), false));
    assert_eq!(test(&project, "clean"), (Some(0), true));
    project.edit("known", "counter", "another");
    assert_eq!(test(&project, "clean"), (Some(1), false));
}
