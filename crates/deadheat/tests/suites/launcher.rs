//! `deadheat launch`, called as Bazel, Automake and nextest call it.

use super::commands::built;
use super::project::BUDGET;
use crate::programs::text;

#[test]
fn a_launched_test_fails_on_a_finding_and_its_results_are_merged() {
    let project = built("launcher", &["count"]);
    for (input, status) in [("race", 1), ("calm", 0), ("fail", 4)] {
        project.0.write(input, &format!("{input}\n"));
        let outputs = project.0.join(&format!("logs/package/{input}/test.outputs"));
        std::fs::create_dir_all(&outputs).unwrap();
        let mut command = project.0.tool(&["launch", BUDGET, "./count", input]);
        command.env("TEST_TARGET", format!("//package:{input}"));
        command
            .env("TEST_UNDECLARED_OUTPUTS_DIR", &outputs)
            .env("XML_OUTPUT_FILE", "test.xml");
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(status), "{}", text(&output));
        assert_eq!(output.stdout, format!("read {input}\n").as_bytes());
        let junit = std::fs::read_to_string(project.0.join("test.xml")).unwrap();
        assert!(junit.contains(&format!("//package:{input}")), "{junit}");
        assert_eq!(junit.contains("data race"), input == "race", "{junit}");
    }
    let merged = project.json("merge", &["logs"]);
    assert_eq!(
        (merged.status, &*merged.with("findings")),
        (1, "//package:race"),
        "{merged:#?}"
    );
    assert_eq!(merged.with("clean"), "//package:calm");
    let id = merged.json["findings"][0]["id"].as_str().unwrap();
    assert_eq!(project.0.run(&["replay", id]).0, 0);
}

#[test]
fn a_skip_keeps_its_status_and_an_uninstrumented_test_cannot_pass() {
    let project = built("launcher-status", &["count"]);
    let status = |arguments: &[&str]| project.0.run(&[&["launch"], arguments].concat()).0;
    assert_eq!(status(&["sh", "-c", "exit 77"]), 77);
    assert_eq!((status(&["true"]), status(&["false"])), (3, 1));
    assert_eq!(status(&["--no-such-option", "true"]), 2);
    let merged = project.json("merge", &[".deadheat/launched"]);
    assert!(!merged.is_complete(), "{merged:#?}");
    assert_eq!(merged.with("skipped"), "sh -c 'exit 77'");
}

#[test]
fn an_argument_that_looks_like_a_listing_does_not_hide_a_test() {
    let project = built("launcher-listen", &["count"]);
    project.0.write("--listen", "race\n");
    let (status, output) = project.0.run(&["launch", BUDGET, "./count", "--listen"]);
    assert_eq!(status, 1, "{output}");
}
