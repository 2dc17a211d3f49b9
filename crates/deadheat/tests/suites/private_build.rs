//! No build that deadheat starts changes the user's files.

use super::project::Project;
use super::small::cmake_test;
use crate::programs::{dist, skip, text, tool};

#[test]
fn a_makefile_cannot_write_through_links_or_into_its_parent() {
    let makefile = "test: clean\n\t$(CC) -pthread ../joins.c -o obj/unit && obj/unit\n\
                    clean:\n\trm -f obj/* out/* ../lib/*\n\techo new > log\n\ttest ! -e $$PWD/../lib/release\n";
    let project = Project::small(&[("top/own/Makefile", makefile), ("top/Makefile", "")]);
    project.shell(
        "cp joins.c top; mkdir top/own/obj-linux top/lib scratch; ln -s $PWD/top/own/obj-linux top/own/obj; \
         ln -s ../../scratch top/own/out; ln -s $PWD/hits.c top/own/log; touch top/own/obj/release top/lib/release scratch/release",
    );
    let before = project.files();
    let output = project
        .0
        .tool(&["test"])
        .current_dir(project.0.join("top/own"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(project.files(), before);
}

#[test]
fn a_write_by_an_absolute_path_fails_with_and_without_namespaces() {
    let project = Project::small(&[
        ("restricted.c", include_str!("../containers/restricted.c")),
        ("own/kept", "kept"),
    ]);
    // The restricted user must be able to run the tool.
    project.shell(&format!(
        "cc restricted.c -o restricted; cp {} deadheat; cp joins.c own; mkdir beside; touch beside/kept; cd own; \
         printf 'test:\\n\\trm -f %s/kept || true\\n\\trm -f ../beside/kept || true\\n\\techo x >> %s/kept\\n' $PWD $PWD > Makefile; chmod -R a+rwX ..",
        tool().display()
    ));
    let has_landlock = project.shell("python3 -c 'import ctypes; print(ctypes.CDLL(None).syscall(444, 0, 0, 1) >= 3)'");
    let before = project.files();
    for launcher in ["env", "../restricted"] {
        if has_landlock.trim() != "True" {
            return skip("the kernel has no Landlock");
        }
        let mut command = project.command(
            "sh",
            &[
                "-c",
                &format!("cd own; rm -rf .deadheat*; exec {launcher} ../deadheat test"),
            ],
        );
        command.env("DEADHEAT_LIB", dist().join("lib/deadheat"));
        let output = command
            .env("DEADHEAT_CACHE", project.0.join("own/.deadheat-cache"))
            .output()
            .unwrap();
        let printed = text(&output);
        assert!(
            output.status.code() == Some(3) && printed.contains("/own/kept"),
            "{printed}"
        );
        assert_eq!(project.files(), before, "{printed}");
    }
}

#[test]
fn a_library_in_the_source_tree_is_neither_overwritten_nor_tested() {
    let project = Project::small_cmake(&format!(
        "set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${{CMAKE_SOURCE_DIR}}/lib)\nadd_library(hits SHARED hits.c)\n\
         configure_file(hits.c ${{CMAKE_SOURCE_DIR}}/generated.c)\n{}target_link_libraries(hits_test hits)",
        cmake_test("hits_test")
    ));
    project.expect(1, &["test"]);
    assert!(!project.0.join("lib").exists() && !project.0.join("generated.c").exists());
    project.shell("cmake -B build && cmake --build build");
    let before = project.files();
    project.expect(1, &["verify", "F1"]);
    let printed = project.expect(1, &["test"]);
    assert!(
        printed.contains("--> hits.c:3") && !printed.contains("Building C"),
        "{printed}"
    );
    assert_eq!(project.files(), before);
    assert!(!project.shell("cmake --build build").contains("Linking"));
}

#[test]
fn a_build_script_and_the_lock_file_stay_in_the_copy_under_any_layout_of_cargo() {
    let source = "include!(\"generated.rs\");
        /// ```
        /// assert_eq!(tally::TWO, 2);
        /// ```
        pub const TWO: u32 = ONE + ONE;
        #[test] fn adds() {
            use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
            static SUM: AtomicU32 = AtomicU32::new(0);
            assert!(std::env::var_os(\"FROM_RUNNER\").is_some());
            let add = || SUM.store(SUM.load(SeqCst) + 1, SeqCst);
            let other = std::thread::spawn(add); add(); other.join().unwrap(); assert_eq!(SUM.load(SeqCst), 2);
        }";
    let project = Project::small(&[
        ("Cargo.toml", "[package]\nname = 'tally'\nedition = '2021'\n"),
        (
            "build.rs",
            "fn main() { println!(\"cargo::rerun-if-changed=build.rs\"); std::fs::write(\"src/generated.rs\", \"const ONE: u32 = 1;\").unwrap() }",
        ),
        ("src/lib.rs", source),
        (
            ".cargo/config.toml",
            "build.build-dir = 'elsewhere'\ntarget.x86_64-unknown-linux-gnu.runner = 'env FROM_RUNNER=1'",
        ),
    ]);
    let run = |arguments: &[&str]| {
        let mut command = project.0.tool(arguments);
        command.envs([
            ("RUSTC_BOOTSTRAP", "1"),
            ("CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT", "true"),
        ]);
        let output = command.env_remove("CARGO_TARGET_DIR").output().unwrap();
        (output.status.code().unwrap(), text(&output))
    };
    let before = project.files();
    let (status, printed) = run(&["test"]);
    assert!(
        status == 1 && printed.contains("--> src/lib.rs") && !printed.contains("fails by itself"),
        "{printed}"
    );
    assert_eq!(project.files(), before);

    // A verification builds no other test.
    project.edit("src/lib.rs", |source| {
        source
            .replace("store(SUM.load(SeqCst) + 1", "fetch_add(1")
            .replace("TWO, 2", "TWO, 3")
    });
    project.shell("mkdir tests; echo broken > tests/other.rs");
    let (status, printed) = run(&["verify", "F1"]);
    assert_eq!(status, 0, "{printed}");
    project.shell("rm -r tests");
    let (status, printed) = run(&["test"]);
    assert!(
        status == 3 && printed.contains("documentation tests (fails by itself; exit status 101)"),
        "{printed}"
    );
}
