//! Changes to files, arguments and the environment.

use super::project::{Project, with_variable};
use deadheat_campaign::confirm::{Program, Stage, StageOptions};
use deadheat_wire::plan::{Mode, Plan, Policy};

fn project(name: &str) -> Project {
    let project = Project::new(name, &[("inputs.c", include_str!("subjects/inputs.c"))]);
    project.shell("mkdir data; echo 0 > data/file; echo 0 > other; deadheat cc -w -O1 inputs.c -o inputs");
    project
}

#[test]
fn files_that_are_read_listed_or_probed_are_covered() {
    let project = project("files");
    let readers = ["fopen data/file", "open data/file", "openat file", "chdir file"];
    let readers = readers
        .into_iter()
        .chain(["syscall data/file", "assembly data/file", "rename data/file"]);
    for (number, reader) in readers.enumerate() {
        let others = ["inputs open other", "inputs access data/file"];
        project.affects(&format!("inputs {reader}"), &others, || {
            project.shell(&format!("echo {} > data/file; touch other", number + 1));
        });
    }
    let changes = [
        ("stat data/file", "echo longer > data/file"),
        ("access data/new", "touch data/new"),
        ("fopen data/missing", "touch data/missing"),
        ("list data", "touch data/third"),
        ("open data/new", "rm data/new; ln -s third data/new"),
        ("open data/new", "echo 1 > data/third"),
    ];
    for (user, change) in changes {
        project.affects(&format!("inputs {user}"), &["inputs open other"], || {
            project.shell(change)
        });
    }
    assert_eq!(
        project.test("inputs temporary").footprint,
        project.test("inputs temporary").footprint
    );
}

#[test]
fn the_input_and_the_variables_that_are_read_are_covered_and_not_stored() {
    let project = project("variables");
    let test = project.test("inputs getenv MODE");
    let keeps = |program: Program| project.footprints.is_unchanged(&test.footprint, &program);
    assert!(keeps(with_variable(&test.program, "GITHUB_RUN_ID", "2")));
    assert!(!keeps(with_variable(&test.program, "MODE", "other")));
    assert!(!keeps(with_variable(&test.program, "LC_ALL", "C")));
    assert!(!keeps(project.program("inputs getenv MODE more")));
    assert!(!keeps(Program {
        stdin: b"text".into(),
        ..test.program.clone()
    }));
    let stored = serde_json::to_string(&test.footprint).unwrap();
    assert!(
        stored.contains("MODE") && !stored.contains("s3cret") && !stored.contains("getenv"),
        "{stored}"
    );

    for command in ["inputs getenv UNSET", "inputs scan", "inputs open /proc/self/environ"] {
        let test = project.test(command);
        let program = with_variable(&test.program, "UNSET", "1");
        assert!(!project.footprints.is_unchanged(&test.footprint, &program), "{command}");
    }

    for command in ["inputs glob data/*", "inputs sequence other", "inputs system true"] {
        assert_eq!(project.first_run(&project.program(command)), None, "{command}");
    }
    let options = StageOptions {
        setup: Some("true".into()),
        ..StageOptions::default()
    };
    let stage = Stage::new(test.program, options).unwrap();
    stage.executor().run(&Plan::new(Mode::Schedule, Policy::Fifo)).unwrap();
    assert_eq!(project.footprints.footprint_of_runs(&stage), None);
}
