//! Changes to code and constants.

use super::project::{Project, Test, stage, with_variable};
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};

const COMPILE: &str = "deadheat cc -g -O1 -c";
const LINK: &str = "deadheat cc -pthread code.o table.o foreign.o -L. -lshared -lprebuilt -Wl,-rpath,$PWD -o code";
const SHARED: &str = "deadheat cc -g -O1 -shared -fPIC shared.c -o libshared.so";
const PREBUILT: &str = "cc -shared -fPIC prebuilt.c -o libprebuilt.so";

fn project(name: &str) -> Project {
    let files = [
        ("code.c", include_str!("subjects/code.c")),
        ("limit.h", "static inline int limit(void) { return 7; }\n"),
        ("table.c", "const int table[] = {1, 2, 3};\nint initialised = 4;\n"),
        ("foreign.c", "int foreign(void) { return 1; }\n"),
        (
            "shared.c",
            "int unused_shared(void) { return 1; }\nint shared(void) { return 2; }\n",
        ),
        ("prebuilt.c", "int prebuilt(void) { return 1; }\n"),
        ("plugin.c", "int plugged(void) { return 1; }\n"),
        ("child.c", "int main(void) { return 0; }\n"),
    ];
    let project = Project::new(name, &files);
    build(&project);
    project
}

fn build(project: &Project) {
    project.shell(&format!(
        "{COMPILE} code.c table.c; cc -c foreign.c; {SHARED}; {PREBUILT}; {LINK}"
    ));
}

#[test]
#[ignore = "slow; for make test-full"]
fn a_changed_function_affects_only_the_tests_that_entered_it() {
    let project = project("functions");
    let changes = [
        ("function", "code.c", "sink = 100;", "sink = 100;\n\nsink = getpid();"),
        ("locking", "code.c", "lock(&first)", "lock(&second)"),
        ("ordering", "code.c", "order_release", "order_relaxed"),
        ("string", "code.c", "a string", "a strong"),
        ("inlining", "limit.h", "7", "8"),
        (
            "weak",
            "table.c",
            "int init",
            "int optional(void) { return 1; }\nint init",
        ),
        (
            "overridden",
            "table.c",
            "int init",
            "int overridden(void) { return 2; }\nint init",
        ),
    ];
    for (test, file, from, to) in changes {
        project.affects(&format!("code {test}"), &["code asserting", "code threads"], || {
            project.edit(file, from, to);
            project.shell(&format!("{COMPILE} {}; {LINK}", file.replace("limit.h", "code.c")));
        });
    }
}

#[test]
#[ignore = "slow; for make test-full"]
fn data_and_uninstrumented_code_and_link_options_are_covered() {
    let project = project("data");
    let changes = [
        ("table", "table.c", "3}", "9}", COMPILE),
        ("table", "table.c", "= 4", "= 5", COMPILE),
        ("foreign", "foreign.c", "1", "2", "cc -c"),
    ];
    for (test, file, from, to, compile) in changes {
        project.affects(&format!("code {test}"), &[], || {
            project.edit(file, from, to);
            project.shell(&format!("{compile} {file}; {LINK}"));
        });
    }
    project.affects("code foreign", &[], || {
        project.shell(&format!("{LINK} -Wl,--defsym=foreign=overridden"));
    });
}

#[test]
fn libraries_and_child_programs_are_covered() {
    let project = project("libraries");
    let rebuild = |file: &str, from: &str, command: &str| {
        project.edit(file, from, "9");
        project.shell(command);
    };
    project.affects("code shared", &["code function"], || rebuild("shared.c", "2", SHARED));
    project.affects("code prebuilt", &[], || rebuild("prebuilt.c", "1", PREBUILT));

    let plugin = "cc -shared -fPIC plugin.c -o libplugin.so";
    project.affects("code plugin libplugin.so", &["code function"], || project.shell(plugin));
    project.affects("code plugin ./libplugin.so", &["code function"], || {
        rebuild("plugin.c", "1", plugin)
    });

    project.place.write("libplugin.so", "damaged");
    for command in ["code plugin libplugin.so", "code plugin ./libplugin.so"] {
        assert_eq!(project.first_run(&project.program(command)), None, "{command}");
    }

    let child = "deadheat cc child.c -o child";
    project.shell(child);
    project.affects("code child", &["code function"], || rebuild("child.c", "0", child));
    project.shell("rm child; printf '#!/bin/sh\\nexec ./code function\\n' > child; chmod +x child");
    assert_eq!(project.first_run(&project.program("code child")), None);
}

#[test]
#[ignore = "slow; for make test-full"]
fn what_only_a_rare_schedule_runs_is_covered_and_a_fresh_build_changes_nothing() {
    let project = project("rare");
    let first = project.test("code threads");
    let (program, search) = (&first.program, stage(&first.program));
    let is_rare = |seed| {
        let targets = Targets {
            atomics: true,
            ..Targets::default()
        };
        let run = search
            .executor()
            .run(&Plan::new(Mode::Confirm(targets), Policy::Random { seed, switch: 512 }));
        let run = run.unwrap();
        search.serve(&run.records);
        run.stdout.text().contains("rare")
    };
    assert!((0..100).any(is_rare) && !(0..100).all(is_rare));
    let searched = project.footprints.footprint_of_runs(&search).unwrap();
    let footprint = project
        .footprints
        .merge_if_unchanged(&first.footprint, &searched, program)
        .unwrap();
    assert!(
        footprint.includes_dependencies_of(&first.footprint) && !first.footprint.includes_dependencies_of(&footprint)
    );
    let all = Test {
        program: with_variable(program, "GITHUB_RUN_ID", "2"),
        footprint: serde_json::from_value(serde_json::to_value(footprint).unwrap()).unwrap(),
    };

    project.shell("rm code *.o *.so; touch *");
    build(&project);
    assert!(project.keeps(&all));
    assert!(
        all.footprint
            .includes_dependencies_of(&project.test("code threads").footprint)
    );

    project.edit("code.c", "puts(\"rare\")", "sink = 1");
    project.shell(&format!("{COMPILE} code.c; {LINK}"));
    assert!(project.keeps(&first) && !project.keeps(&all));
    assert_eq!(
        project
            .footprints
            .merge_if_unchanged(&first.footprint, &searched, program),
        None
    );
    assert_eq!(
        project.footprints.footprint_of_runs(&search),
        None,
        "its runs were of the old file"
    );
}

#[test]
#[ignore = "slow; for make test-full"]
fn objects_of_the_sanitizer_front_end_count_as_a_whole() {
    let source = "int unused(void) { return 1; }\nint shared;\nint main(void) { return shared; }\n";
    let project = Project::new("sanitizer", &[("main.c", source)]);
    let build = "clang-22 -fsanitize=thread -c main.c; deadheat cc -fsanitize=thread main.o -o main";
    project.shell(build);
    let test = project.test("main");
    let other = with_variable(&test.program, "GITHUB_RUN_ID", "2");
    assert!(!project.footprints.is_unchanged(&test.footprint, &other));
    project.edit("main.c", "1", "2");
    project.shell(build);
    assert!(!project.keeps(&test));
}

fn check_cxx(options: &str) {
    let name = format!("cxx{}", options.replace([' ', ',', '='], ""));
    let project = Project::new(&name, &[("shapes.cpp", include_str!("subjects/shapes.cpp"))]);
    let build = format!("deadheat c++ -g {options} shapes.cpp -o shapes");
    project.shell(&build);
    project.affects("shapes edited", &["shapes virtual_call", "shapes nothing"], || {
        project.edit("shapes.cpp", "sink = 1;", "\nsink = 2;\n");
        project.shell(&build);
    });
    project.affects("shapes virtual_call", &["shapes nothing"], || {
        project.edit(
            "shapes.cpp",
            "int sides() const override",
            "int corners() const override",
        );
        project.shell(&build);
    });
}

#[test]
fn virtual_tables_are_covered_and_registered_lines_are_not() {
    check_cxx("-O0");
}

#[test]
#[ignore = "slow; for make test-full"]
fn other_linkers_and_levels_give_the_same() {
    for linker in ["bfd", "gold", "lld"] {
        check_cxx(&format!("-O2 -ffunction-sections -Wl,--gc-sections -fuse-ld={linker}"));
    }
}

fn check_cargo(profile: &str) {
    let manifest = "[package]\nname = \"subject\"\nedition = \"2024\"\n[lib]\npath = \"lib.rs\"\n[workspace]\n";
    let files = [
        ("Cargo.toml", manifest),
        ("lib.rs", include_str!("subjects/lib.rs.in")),
        ("data", "1"),
    ];
    let project = Project::new(&format!("cargo-{profile}"), &files);
    let build = format!(
        "cargo-deadheat test --offline --no-run --profile {profile}; \
         rm -f test; cp $(find target -type f -name 'subject-*' -perm -u+x) test"
    );
    project.shell(&build);
    project.affects("test calls_edited", &["test calls_counted", "test reads"], || {
        project.edit(
            "lib.rs",
            "    *COUNT.lock().unwrap()",
            "    let list = vec![1u32, 2];\n\n    list[1]",
        );
        project.shell(&build);
    });
    let counted = project.test("test calls_counted");
    project.shell(&format!("rm -r target; touch lib.rs; {build}"));
    let program = with_variable(&counted.program, "GITHUB_RUN_ID", "2");
    assert!(project.footprints.is_unchanged(&counted.footprint, &program));

    let reads = project.test("test reads");
    let program = with_variable(&reads.program, "MODE", "other");
    assert!(!project.footprints.is_unchanged(&reads.footprint, &program));
    project.affects("test reads", &["test calls_counted"], || project.shell("echo 2 > data"));
    project.affects("test calls_counted", &[], || {
        project.edit("lib.rs", "new(0)", "new(1)");
        project.shell(&build);
    });
}

#[test]
#[ignore = "slow; for make test-full"]
fn the_tests_of_a_rust_package_are_told_apart() {
    check_cargo("dev");
}

#[test]
#[ignore = "slow; for make test-full"]
fn the_tests_of_an_optimised_rust_package_are_told_apart() {
    check_cargo("release");
}
