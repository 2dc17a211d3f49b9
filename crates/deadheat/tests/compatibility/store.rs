//! A released store opens whole, and commands that fail leave it whole.

use super::release::{DATABASE, Release, SOURCE, assert_contains, read_json};
use crate::programs::Place;
use deadheat_campaign::Store;
use deadheat_campaign::explore::kept::KeptExploration;
use rusqlite::Connection;
use rusqlite::types::Value;
use serde::Serialize;

/// The tables of the first release.
const TABLES: [&str; 8] = [
    "labels",
    "inputs",
    "candidates",
    "suspicions",
    "findings",
    "hunts",
    "explorations",
    "measurements",
];

fn rows(place: &Place, query: &str) -> Vec<Vec<Value>> {
    let connection = Connection::open(place.join(DATABASE)).unwrap();
    let mut statement = connection.prepare(query).unwrap();
    let columns = statement.column_count();
    let rows = statement.query_map([], |row| (0..columns).map(|column| row.get(column)).collect());
    rows.unwrap().map(Result::unwrap).collect()
}

fn row_counts(place: &Place) -> [usize; 8] {
    TABLES.map(|table| rows(place, &format!("SELECT 1 FROM {table}")).len())
}

fn encoded_size(value: &impl Serialize) -> i64 {
    postcard::to_vec(value).unwrap().len() as i64
}

#[test]
fn every_row_is_decoded_to_its_last_byte() {
    for release in Release::all() {
        let place = release.unpack("rows");
        let counts = row_counts(&place);
        assert!(!counts.contains(&0), "the fixture fills every table: {counts:?}");
        let store = Store::open(&place.join(".deadheat")).unwrap();
        assert_eq!(store.directory(), Some(&*place.join(".deadheat")));
        assert_eq!(row_counts(&place), counts);

        // Postcard ignores trailing bytes, so decoding alone would not notice a lost field.
        let assert_decoded = |table: &str, decoded_size: &dyn Fn(u64, u64) -> i64| {
            let query = format!("SELECT program, input, SUM(LENGTH(body)) FROM {table} GROUP BY program, input");
            for row in rows(&place, &query) {
                let [Value::Integer(program), Value::Integer(input), Value::Integer(size)] = row[..] else {
                    panic!("{table}: {row:?}");
                };
                assert_eq!(decoded_size(program as u64, input as u64), size, "{table}");
            }
        };
        assert_decoded("inputs", &|program, hash| {
            let input = store.input(program, hash).unwrap().expect("the input decodes");
            assert_eq!(input.hash(), hash, "tokens and input ids depend on this hash");
            encoded_size(&input)
        });
        assert_decoded("suspicions", &|program, input| {
            let candidates = store.suspicions(program, input).unwrap();
            match ["3e1c777", "adad0975", "af1d9ca2"].iter().any(|name| release.is(name)) {
                true => candidates.iter().map(encoded_size).sum(),
                // Later releases append the settings of the schedule.
                false => candidates.iter().map(|stored| stored.encode().len() as i64).sum(),
            }
        });
        assert_decoded("explorations", &|program, input| {
            let exploration: Option<KeptExploration> = store.exploration(program, input).unwrap();
            encoded_size(&exploration.expect("an exploration"))
        });
        assert_decoded("measurements", &|program, input| {
            let format_tag = 1;
            format_tag + encoded_size(&store.measured(program, input).unwrap().expect("a measurement"))
        });
        let inputs = store.inputs().unwrap();
        let findings = inputs.iter().flat_map(|i| store.findings(i.program, i.hash()).unwrap());
        assert_eq!(findings.count(), rows(&place, "SELECT 1 FROM findings").len());
    }
}

#[test]
fn report_prints_every_stored_finding_unchanged() {
    for release in Release::all() {
        let place = release.unpack("report");
        let database = std::fs::read(place.join(DATABASE)).unwrap();
        let (status, output) = place.run(&["report", "--suspected", "--format", "json", "-o", "new.json"]);
        assert_eq!(status, 1, "{output}");
        let (new, old) = (read_json(&place.join("new.json")), release.json("report.json"));
        assert_eq!(new["stats"]["runs"], old["stats"]["runs"]);
        let findings = new["findings"].as_array().unwrap();
        for old in old["findings"].as_array().unwrap() {
            let new = findings.iter().find(|new| new["id"] == old["id"]);
            let id = old["id"].as_str().unwrap();
            assert_contains(new.unwrap_or_else(|| panic!("{id} is missing")), old, id);
        }
        for format in ["human", "sarif", "junit", "html"] {
            let (status, output) = place.run(&["report", "--format", format]);
            assert!(status == 1 && output.contains("subject.c"), "{format}: {output}");
        }
        let unchanged = std::fs::read(place.join(DATABASE)).unwrap() == database;
        assert!(unchanged, "reading must leave the store usable by its own release");
    }
}

#[test]
fn testing_an_old_program_asks_for_a_rebuild_and_loses_nothing() {
    for release in Release::all() {
        let place = release.unpack("rebuild");
        drop(Store::open(&place.join(".deadheat")).unwrap());
        // A command may record where it last saw an input, so only the keys of inputs must stay.
        let results = || {
            TABLES.map(|table| {
                let columns = if table == "inputs" { "program, input" } else { "*" };
                rows(&place, &format!("SELECT {columns} FROM {table} ORDER BY 1, 2"))
            })
        };
        let before = results();
        place.write("inputs.txt", "free\n");
        for command in [
            "hunt -- ./subject races",
            "detect -- ./subject races",
            "confirm -- ./subject races suspected",
            "explore --anew --fixed environment -- ./subject x",
            "hunt --inputs inputs.txt -- ./subject",
            "select --inputs inputs.txt -- ./subject",
        ] {
            let (status, output) = place.run(&command.split(' ').collect::<Vec<_>>());
            assert_eq!(status, 3, "{command}: {output}");
            assert!(output.to_lowercase().contains("build it again"), "{command}: {output}");
            assert!(results() == before, "{command} changed the store");
        }
    }
}

#[test]
fn a_hunt_after_a_rebuild_keeps_the_labels_and_the_old_executions() {
    for release in Release::all() {
        let place = release.unpack("labels");
        std::fs::rename(place.join("subject"), place.join("old-subject")).unwrap();
        place.build("subject", SOURCE);
        let (status, output) = place.run(&["hunt", "--format", "json", "-o", "new.json", "--", "./subject", "races"]);
        assert_eq!(status, 1, "{output}");
        let new = read_json(&place.join("new.json"));
        for old in release.findings("races") {
            let id = old["id"].as_str().unwrap();
            let same = |new: &serde_json::Value| new["id"] == id && new["fingerprint"] == old["fingerprint"];
            assert!(new["findings"].as_array().unwrap().iter().any(same), "{id}: {new}");
            let (status, output) = place.run(&["replay", id, "--", "./old-subject"]);
            assert!(status == 0 && output.contains("old-subject"), "{id}: {output}");
        }
    }
}

#[test]
fn the_baseline_of_a_hunt_still_accepts_its_bugs() {
    let place = crate::programs::Place::new("compatibility-accepted");
    place.build("subject", SOURCE);
    for (release, bug) in Release::all()
        .iter()
        .flat_map(|release| super::release::BUGS.map(|bug| (release, bug)))
    {
        let baseline = release.file(&format!("hunt-{bug}.json"));
        let (status, output) = place.run(&["hunt", "--baseline", baseline.to_str().unwrap(), "./subject", bug]);
        assert!(
            status == 0 && !output.contains(" 0 known"),
            "{}: {output}",
            baseline.display()
        );
    }
}

#[test]
fn a_scan_baseline_still_hides_its_findings() {
    for release in Release::all() {
        let place = release.unpack("baseline");
        place.build("subject", SOURCE);
        let scan = ["scan", "--no-cache", "--fail-on", "suspected", "subject"];
        let (status, output) = place.run(&scan);
        assert_eq!(status, 1, "{output}");
        let baseline = release.file("scan.json");
        let (status, output) = place.run(&[&scan[..], &["--baseline", baseline.to_str().unwrap()]].concat());
        assert_eq!(status, 0, "{output}");
    }
}
