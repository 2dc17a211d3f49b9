//! Exit status 0 means that every selected test was built, ran under deadheat's control, and passed.

use super::project::Project;
use super::small::cmake_test;

#[test]
fn tests_that_fail_by_themselves_fail_the_suite_and_its_merged_shards() {
    let project = Project::small_cmake(&["null_write", "wrong_sum", "joins"].map(cmake_test).concat());
    let printed = project.expect(3, &["test", "--also=junit:tests.xml"]);
    assert!(
        printed.contains("2 tests failed") && !printed.contains("smaller input"),
        "{printed}"
    );
    assert_eq!(project.shell("grep -c '<error' tests.xml").trim(), "2");
    for shard in ["1", "2"] {
        project.0.run(&[
            "test",
            &format!("--shard={shard}/2"),
            &format!("--store=shards/{shard}"),
        ]);
    }
    let printed = project.expect(3, &["merge", "shards", "--store=merged"]);
    assert!(
        printed.contains("2 tests failed") && !printed.contains("missing"),
        "{printed}"
    );
    project.0.write("deadheat.toml", "skip = ['null_write', 'wrong_sum']");
    project.expect(0, &["test"]);
}

#[test]
fn a_script_passes_unless_it_fails_or_starts_uninstrumented_threads_of_the_project() {
    let project = Project::small_cmake(&format!(
        "{}add_test(passes python3 -c \"import threading; threading.Thread().start()\")\n\
         add_test(serial sh -c ${{CMAKE_SOURCE_DIR}}/serial)\n\
         add_test(skips sh -c \"exit 77\")\nset_tests_properties(skips PROPERTIES SKIP_RETURN_CODE 77)\n\
         add_test(fails sh -c \"echo its own words && false\")\n\
         add_test(threads sh -c ${{CMAKE_SOURCE_DIR}}/native)\nadd_test(direct ${{CMAKE_SOURCE_DIR}}/serial)",
        cmake_test("joins")
    ));
    project.shell("cc -pthread joins.c -o native; echo 'int main(void) {}' | cc -xc - -o serial");
    let report = project.test(&[]);
    assert_eq!((report.status, &*report.with("skipped")), (3, "skips"), "{report:#?}");
    assert_eq!(report.test("fails")["output"], "its own words");
    let unchecked = report
        .tests()
        .filter(|test| test["unchecked"] == true && test["status"] == "incomplete");
    assert_eq!(
        Vec::from_iter(unchecked.map(|test| &test["name"])),
        ["threads", "direct"],
        "{report:#?}"
    );
    project
        .0
        .write("deadheat.toml", "skip = ['fails', 'threads', 'direct']");
    project.expect(0, &["test"]);
}

#[test]
fn a_command_with_an_uninstrumented_threaded_test_does_not_pass() {
    let project = Project::small(&[]);
    let command = "$CC joins.c -o joins && ./joins && /usr/bin/cc lost.c -DNDEBUG -o lost && ./lost && rm lost";
    let printed = project.expect(3, &["test", "--command", command]);
    assert!(
        printed.contains("lost (it starts threads, but was not built with deadheat)"),
        "{printed}"
    );
    project.0.write("deadheat.toml", "skip = ['^lost$']");
    project.expect(0, &["test", "--command", command]);
}

#[test]
fn a_program_that_never_ends_is_killed_in_the_real_run() {
    let project = Project::small(&[(
        "spins.c",
        "int main(void) { for (volatile long turns = 0;; turns++) {} }\n",
    )]);
    project.must("make", &["spins"]);
    let report = project.test(&["--timeout=1s", "--command", "./spins || true"]);
    assert_eq!(report.status, 3, "{report:#?}");
    assert!(
        report.test("spins (real run)")["reason"]
            .to_string()
            .contains("did not end within 1.0s")
    );
}
