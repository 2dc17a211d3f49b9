//! Python extension modules, on Debian's interpreter and on a free-threaded one if that is on `PATH`.

use crate::programs::{Place, guide, skip};
use serde_json::Value;
use std::process::Command;

const DEBIAN: &str = "/usr/bin/python3";
const LETTERS: &str = include_str!("../../../../examples/python/letters.c");

fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "no {part:?} in {report}");
    }
}

fn build(place: &Place, python: &str, module: &str, source: &str) {
    let include = Command::new(python)
        .args(["-c", "import sysconfig; print(sysconfig.get_path('include'), end='')"])
        .output();
    let include = String::from_utf8(include.unwrap().stdout).unwrap();
    let built = place.build_with(
        "cc",
        &format!("{module}.c"),
        source,
        &["-O1", "-DNDEBUG", "-shared", "-fPIC", "-I", &include],
    );
    std::fs::rename(&built, built.with_extension("so")).unwrap();
}

#[test]
#[ignore = "follows a whole guide"]
fn the_guide_leads_to_a_verified_fix() {
    let place = Place::new("python-guide");
    place.write("letters.c", LETTERS);
    place.write("setup.py", include_str!("../../../../examples/python/setup.py"));
    place.write(
        "test_letters.py",
        include_str!("../../../../examples/python/test_letters.py"),
    );
    // pytest and setuptools are Debian's. For pip, 0 means no isolation.
    let setup = format!(
        "{DEBIAN} -m venv --system-site-packages .venv; . .venv/bin/activate; export PIP_NO_INDEX=1 PIP_NO_BUILD_ISOLATION=0\n"
    );
    let printed = guide::run(
        &place,
        &(setup + &guide::script(include_str!("../../../../docs/python.md"))),
    );
    assert_has(
        &printed,
        &[
            " bug: ",
            "write at letters.c:6:5",
            "test_banana",
            "test_letters.py:5",
            "Races inside the Python interpreter and in other wheels are not detected",
            "\n1 bug",
            "repeated exactly",
            "F1: not reproduced",
        ],
    );
}

#[test]
fn each_node_is_a_test_and_an_edited_one_is_searched_again() {
    let place = Place::new("python-nodes");
    build(&place, DEBIAN, "letters", LETTERS);
    let tests = include_str!("inputs/test_kinds.py");
    let statuses = |source: &str| {
        place.write("test_kinds.py", source);
        let (_, printed) = place.run(&[
            "test",
            "--pytest",
            "--python",
            DEBIAN,
            "--threads",
            "2",
            "--fail-fast",
            "--format",
            "json",
            "-o",
            "r.json",
        ]);
        let report: Value = serde_json::from_slice(&std::fs::read(place.join("r.json")).expect(&printed)).unwrap();
        let status = |test: &Value| format!("{} {}\n", test["name"], test["status"]).replace('"', "");
        String::from_iter(report["tests"].as_array().unwrap().iter().map(status))
    };
    assert_has(
        &statuses(tests).replace(" checked", " clean"),
        &[
            "test_kinds.py::test_locked[a b] clean",
            "test_kinds.py::test_locked[[c]] clean",
            "test_marked incomplete",
            "test_with_a_process_wide_fixture incomplete",
        ],
    );
    assert_has(
        &statuses(&tests.replace("with LOCK:", "if LOCK:")),
        &["test_locked[a b] findings"],
    );
}

#[test]
fn a_look_up_in_os_environ_asks_by_name_and_a_copy_does_not() {
    let place = Place::new("python-environment");
    build(&place, DEBIAN, "letters", LETTERS);
    place.write(
        "count.py",
        "import letters, os, threading\n\
         copies = os.environ.copy(), {**os.environ}, list(os.environ.items())\n\
         for _ in range(int(os.getenv('N'))):\n    \
             threading.Thread(target=letters.distinct, args=[os.environ['WORD'].encode()]).start()\n",
    );
    let mut hunt = place.tool(&["hunt", "--store", "store", "--runs", "40", "--", DEBIAN, "count.py"]);
    hunt.envs([("N", "2"), ("WORD", "banana"), ("UNREAD", "made-up-value-4711")]);
    let printed = crate::programs::text(&hunt.output().unwrap());
    let kept = deadheat_campaign::Store::read(&place.join("store")).and_then(|store| store.stored_env_variable_names());
    let is_kept = ["N", "WORD", "UNREAD"].map(|name| kept.as_ref().expect(&printed).contains(name));
    assert_eq!(is_kept, [true, true, false], "{printed}");
    let (status, printed) = place.run(&["replay", "--store", "store", "F1"]);
    assert_eq!(status, 0, "{printed}");
}

#[test]
fn an_unusable_interpreter_or_an_uninstrumented_program_is_refused() {
    let place = Place::new("python-refused");
    let description = r#"{"implementation":"cpython","version":[3,9],"build":"","executable":"old","include":"","abi":"","directories":[]}"#;
    place.write("python3.9", &format!("#!/bin/sh\necho '{description}'\n"));
    guide::run(&place, "chmod +x python3.9");
    for (command, reason) in [
        ("./python3.9", "supports CPython 3.11 to 3.15"),
        (DEBIAN, "deadheat build -- pip install"),
    ] {
        let (status, printed) = place.run(&["hunt", "--", command, "-c", "pass"]);
        assert_eq!(status, 3, "{printed}");
        assert_has(&printed, &[reason]);
    }
}

#[test]
fn the_locks_and_objects_of_a_free_threaded_interpreter_are_modelled() {
    let starts = |name: &&str| Command::new(name).arg("--version").output().is_ok();
    let Some(python) = ["python3.15t", "python3.14t", "python3.13t"].into_iter().find(starts) else {
        return skip("no free-threaded Python, such as python3.15t, is on PATH");
    };
    let place = Place::new("python-free-threaded");
    build(&place, python, "shelf", include_str!("inputs/shelf.c"));
    place.write("use_shelf.py", include_str!("inputs/use_shelf.py"));
    let bugs: [(&str, &[&str]); 4] = [
        ("field", &["data race on field `loans` of a `shelf.Book` object"]),
        ("borrowed", &["faulty_title_length", "use_shelf.py:"]),
        ("list", &["faulty_last", "`list`"]),
        ("cycle", &["deadlock", "lock `desk", "lock `archive"]),
    ];
    for (case, parts) in bugs {
        let (status, report) = place.run(&["hunt", "--store", case, "--", python, "use_shelf.py", case]);
        assert!(status == 1 && !report.contains("F2"), "{case}: {report}");
        assert_has(&report, parts);
        // A native run adds `.pyc` files.
        guide::run(&place, &format!("{python} -m compileall -q ."));
        let (status, replayed) = place.run(&["replay", "--store", case, "F1"]);
        assert!(
            status <= 1 && replayed.matches("repeated exactly").count() == 2,
            "{case}: {replayed}"
        );
    }
    // Each kind of run has its own collection, which must leave the objects at the same addresses.
    if Command::new(python)
        .args(["-c", "import pytest"])
        .output()
        .unwrap()
        .status
        .success()
    {
        place.write(
            "test_shelf.py",
            "import shelf\nbook = shelf.Book()\ndef test_lend():\n    book.faulty_lend()\n",
        );
        let (status, report) = place.run(&[
            "test",
            "--pytest",
            "--python",
            python,
            "--threads",
            "2",
            "--effort",
            "quick",
        ]);
        assert!(status == 1 && report.contains("field `loans`"), "{report}");
    } else {
        skip(&format!("{python} has no pytest"));
    }
    for case in ["section", "lock", "loop"] {
        let (status, report) = place.run(&["hunt", "--fail-on", "suspected", "--", python, "use_shelf.py", case]);
        assert_eq!(status, 0, "{case}: {report}");
    }
}

#[test]
fn further_runs_of_a_test_are_made_in_place() {
    let place = Place::new("python-in-place");
    build(
        &place,
        DEBIAN,
        "letters",
        &LETTERS.replace("static char seen", "char seen"),
    );
    place.write(
        "test_letters.py",
        include_str!("../../../../examples/python/test_letters.py"),
    );
    // Runs share the set-up of a fixture, and each must find it as it was then.
    let fixture = "    seen = []\n    yield\n    seen.append(1)\n    assert seen == [1]\n";
    place.write(
        "conftest.py",
        &format!("import pytest\n@pytest.fixture(autouse=True)\ndef fresh():\n{fixture}"),
    );
    let test = [
        "test",
        "--pytest",
        "--python",
        DEBIAN,
        "--threads=2",
        "-j1",
        "--runs=20",
    ];
    if crate::in_place::is_supported(&place) {
        crate::in_place::assert_in_place(place.tool(&test).env("PYTHONPATH", place.join("")));
    }
}

#[test]
fn the_output_of_a_failure_has_nothing_of_earlier_runs() {
    let place = Place::new("python-output");
    build(&place, DEBIAN, "letters", LETTERS);
    place.write(
        "test_letters.py",
        include_str!("../../../../examples/python/test_letters.py"),
    );
    let mut tool = place.tool(&["test", "--pytest", "--python", DEBIAN, "--threads=2", "-j1"]);
    let printed = crate::programs::text(&tool.env("PYTHONPATH", place.join("")).output().unwrap());
    assert!(
        printed.contains("output | Traceback (most recent call last):"),
        "{printed}"
    );
}

/// The lines of a suite at the quick effort, in a project with these settings.
fn quick_lines(place: &Place, settings: &str) -> String {
    place.write("pytest.ini", &format!("[pytest]\n{settings}\n"));
    let mut tool = place.tool(&["test", "--pytest", "--python", DEBIAN, "--threads=2", "--effort=quick"]);
    let output = tool
        .env("PYTHONPATH", place.join("lib"))
        .env("PYTHONSAFEPATH", "1")
        .output()
        .unwrap();
    let printed = crate::programs::text(&output);
    let without_time = |line: &str| match (line.split_once(" ["), line.split_once("s] ")) {
        (Some((status, _)), Some((_, rest))) => format!("{} {rest}\n", status.trim()),
        _ => format!("{line}\n"),
    };
    printed.lines().map(without_time).collect()
}

#[test]
fn threads_are_used_under_any_settings_or_dropped_with_a_reason() {
    let place = Place::new("python-threads");
    build(&place, DEBIAN, "letters", LETTERS);
    guide::run(&place, "mkdir lib; mv letters.so lib");
    place.write("test_threads.py", include_str!("inputs/test_threads.py"));
    let settings = "addopts = -n 2 --cov=. --cov-fail-under=100 --strict-config --strict-markers\nfaulthandler_timeout = 60\n\
                    disable_test_id_escaping_and_forfeit_all_rights_to_community_support = true";
    assert_has(
        &quick_lines(&place, settings),
        &[
            "failed test_threads.py::test_with_a_method_named_collect",
            "failed test_threads.py::Case::test_of_unittest",
            "not checked test_threads.py::test_collects_garbage (--threads does not apply, because it uses gc.collect)",
            "6 tests: 3 passed, 2 failed, 1 could not be checked",
        ],
    );
}

#[test]
fn runs_find_bytecode_although_none_may_be_written_beside_the_sources() {
    let place = Place::new("python-bytecode");
    build(&place, DEBIAN, "letters", LETTERS);
    place.write("helper.py", "");
    place.write(
        "test_cached.py",
        "import helper, letters, os\ndef test_cached(): assert os.path.exists(helper.__cached__)\n",
    );
    let mut tool = place.tool(&["test", "--pytest", "--python", DEBIAN]);
    let output = tool.env("PYTHONDONTWRITEBYTECODE", "1").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(!place.join("__pycache__").exists());
}
