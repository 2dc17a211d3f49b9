//! Files of the store are cut, overwritten or deleted.

use super::project::{Project, Report, STATUSES, STORE};
use std::fs;

#[test]
fn a_damaged_database_leaves_every_test_named_and_no_bug_clean() {
    let project = Project::new("damage");
    assert_eq!(project.run_tests(&[]).statuses(), STATUSES.into());
    let [database, names] = ["store.sqlite", "tests.json"].map(|name| project.0.join(STORE).join(name));
    let sound = fs::read(&database).unwrap();
    let replaced = |old: &str, new: &str| {
        let mut bytes = sound.clone();
        for at in (0..sound.len()).filter(|at| sound[*at..].starts_with(old.as_bytes())) {
            bytes[at..at + new.len()].copy_from_slice(new.as_bytes());
        }
        bytes
    };
    for (damage, bytes) in [
        ("cut", sound[..20_000].to_vec()),
        ("emptied", Vec::new()),
        ("overwritten", vec![0x55; sound.len()]),
        ("findings unreadable", replaced("\"verdict\"", "\"xerdict\"")),
        ("results unreadable", replaced("\"status\"", "\"xtatus\"")),
    ] {
        fs::write(&database, bytes).unwrap();
        let stored = project.stored();
        assert!(stored.assert_truthful(damage) >= 2, "{damage}");
        let (status, report) = project.0.run(&["report", "--store", STORE]);
        assert_ne!(status, 0, "{damage}: {report}");

        project.run_tests(&["--filter=Locked"]);
        let stored = project.stored();
        stored.assert_truthful(damage);
        assert_eq!(
            (stored.statuses()["Locked"], stored.is_complete()),
            ("clean", false),
            "{damage}"
        );
    }

    for page in 0..sound.len() / 4096 {
        let mut bytes = sound.clone();
        bytes[page * 4096..][..4096].fill(0);
        fs::write(&database, bytes).unwrap();
        project.stored().assert_truthful(&format!("page {page} zeroed"));
    }

    fs::write(&database, &sound).unwrap();
    fs::write(&names, "[{").unwrap();
    assert_eq!(project.stored().statuses(), STATUSES.into());
}

#[test]
fn report_repeats_the_notes_of_suites_and_hunts() {
    let project = Project::new("notes");
    project.0.write("rules", "race:count_apples\nrace:nowhere\n");
    let notices = |report: &Report| {
        let mut notices: Vec<String> = serde_json::from_value(report.json["notices"].clone()).unwrap();
        notices.sort();
        notices
    };
    let json = |arguments: &[&str]| Report::of(&mut project.0.tool(arguments));
    let suite = project.run_tests(&["--suppressions=rules"]);
    let hunt = "hunt --format=json --runs=1 --walks=0 --suppressions=rules -- ./tests apples";
    let hunt = json(&hunt.split(' ').collect::<Vec<_>>());
    for (run, stored) in [
        (&suite, project.stored()),
        (&hunt, json(&["report", "--format=json"])),
        (&hunt, json(&["report", "--format=json", "--all"])),
    ] {
        let text = notices(run).join("\n");
        assert!(text.contains("suppressed by") && text.contains("nowhere"), "{text}");
        assert_eq!(notices(&stored), notices(run));
    }
}
