//! The configurations that ordinary CMake, Meson and Make projects have.

use super::project::Project;
use super::small::cmake_test;
use crate::programs::skip;

#[test]
fn assertions_stay_on_under_release_with_interprocedural_optimisation_and_remembered_options() {
    let project = Project::small_cmake(&format!(
        "set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)\nadd_library(hits STATIC hits.c)\n\
         if(WITH_LOST)\n{}target_link_libraries(lost hits)\nendif()",
        cmake_test("lost")
    ));
    project.expect(1, &["test", "--", "-DCMAKE_BUILD_TYPE=Release", "-DWITH_LOST=ON"]);
    let printed = project.expect(1, &["test"]);
    assert!(
        printed.contains("-DWITH_LOST=ON") && !printed.contains("Building C"),
        "{printed}"
    );
    assert!(!printed.contains("/builds/"), "the report names a copy: {printed}");
    assert!(project.expect(3, &["test", "--"]).contains("has no tests"));
}

#[test]
fn a_multi_configuration_generator_works_with_and_without_a_path() {
    let project = Project::small_cmake(&cmake_test("lost"));
    project.expect(1, &["test", "--", "-G", "Ninja Multi-Config"]);
    project.expect(1, &["test", ".deadheat-build/build"]);
}

#[test]
fn tests_that_only_a_debug_build_has_are_found() {
    let project = Project::small_cmake(&format!(
        "if(CMAKE_BUILD_TYPE STREQUAL Debug)\n{}endif()",
        cmake_test("lost")
    ));
    project.expect(1, &["test"]);
    project.edit("lost.c", |source| source + "\n");
    assert!(!project.expect(1, &["test"]).contains("has no tests"));
}

#[test]
fn meson_keeps_assertions_and_builds_only_the_selected_test() {
    let project = Project::small(&[
        ("broken.c", "#include <absent.h>\n"),
        (
            "meson.build",
            "project('small', 'c', default_options: ['buildtype=release', 'b_ndebug=if-release'])\n\
             test('lost', executable('lost', 'lost.c'))\ntest('broken', executable('broken', 'broken.c'))\n",
        ),
    ]);
    let printed = project.expect(1, &["test", "--filter=lost"]);
    assert!(
        printed.contains("lost.c:7:5") && !printed.contains("/builds/"),
        "{printed}"
    );
    project.expect(1, &["verify", "F1"]);
}

#[test]
fn mesons_expected_exit_status_judges_the_runs() {
    let tests = "project('small', 'c')\nthree = executable('three', 'three.c')\ntest('right', three, expected_exitcode: 3)\n\
                 test('wrong', executable('joins', 'joins.c'), expected_exitcode: 3)\n";
    let project = Project::small(&[("three.c", "int main(void) { return 3; }\n"), ("meson.build", tests)]);
    let version = project.shell("meson --version");
    if Vec::from_iter(version.trim().split('.').map(|part| part.parse().unwrap_or(0))) < vec![1, 11] {
        return skip("Meson is older than 1.11");
    }
    let report = project.test(&[]);
    let statuses = ["single-threaded", "failed-by-itself"].map(|status| report.with(status));
    assert_eq!(
        (report.status, statuses),
        (3, ["right".into(), "wrong".into()]),
        "{report:#?}"
    );
}

#[test]
fn tests_outside_the_default_target_are_built_and_one_that_does_not_build_is_named() {
    let tests = [cmake_test("lost"), cmake_test("joins")].concat();
    let project = Project::small_cmake(
        &tests
            .replace(" lost.c", " EXCLUDE_FROM_ALL lost.c")
            .replace(" joins.c", " EXCLUDE_FROM_ALL joins.c"),
    );
    let report = project.test(&[]);
    assert_eq!((report.status, &*report.with("clean")), (1, "joins"), "{report:#?}");

    project.edit("lost.c", |source| source + "syntax error");
    let report = project.test(&[]);
    assert_eq!((report.status, &*report.with("clean")), (3, "joins"), "{report:#?}");
    assert!(
        report.test("lost")["reason"]
            .to_string()
            .contains("the build has not made it")
    );
    project.0.write("deadheat.toml", "skip = ['lost']");
    project.expect(0, &["test"]);
}

#[test]
fn a_filter_builds_only_what_its_tests_need() {
    let project = Project::small_cmake(&format!(
        "{}{}add_custom_target(data ALL COMMAND touch data)\nadd_executable(bench bench.c)",
        cmake_test("joins"),
        cmake_test("reads")
    ));
    project.0.write("bench.c", "#include <a_benchmark_library.h>\n");
    project.0.write(
        "reads.c",
        "#include <unistd.h>\nint main(void) { return access(\"data\", F_OK); }\n",
    );
    let printed = project.expect(0, &["test", "--filter=joins"]);
    assert_eq!(printed.matches("Linking").count(), 1, "{printed}");

    // Nothing declares that this test needs the data.
    project.0.write("bench.c", "int main(void) {}\n");
    assert!(
        project
            .expect(0, &["test", "--filter=reads"])
            .contains("so all are built")
    );
}

#[test]
fn a_compiler_that_a_makefile_names_by_its_path_is_replaced() {
    let makefile = "test: joins hits_test\n\t./joins\n\tenv -i ./hits_test\nhits_test: hits_test.c hits.c\n\t/usr/bin/cc -g $^ -o $@\n";
    let project = Project::small(&[("Makefile", makefile)]);
    let report = project.test(&[]);
    assert_eq!(
        (report.status, &*report.with("findings")),
        (1, "hits_test"),
        "{report:#?}"
    );
    project.edit("hits.c", |source| source.replace("int hits", "_Atomic int hits"));
    assert!(!project.expect(0, &["verify", "F1"]).contains("./joins"));
}
