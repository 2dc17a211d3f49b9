//! JSON reports keep every key and every enumerated value of a release.

use super::release::{BUGS, Release, SOURCE, read_json};
use crate::programs::Place;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// Adds the path of every key in a document, such as `.findings[].accesses[].line`.
fn collect_keys(value: &Value, path: &str, keys: &mut BTreeSet<String>) {
    for item in value.as_array().into_iter().flatten() {
        collect_keys(item, &format!("{path}[]"), keys);
    }
    for (key, value) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{key}");
        collect_keys(value, &path, keys);
        keys.insert(path);
    }
}

/// Adds what a schema promises to a reader: keys, keys that are always present, types and enumerated values. The names of
/// the schema's definitions are not part of that.
fn collect_promises(root: &Value, schema: &Value, path: &str, promises: &mut BTreeSet<String>) {
    let list = |key: &str| schema[key].as_array().into_iter().flatten();
    let one_or_more = |key: &str| list(key).chain(schema.get(key).filter(|value| !value.is_array()));
    promises.extend(list("required").map(|key| format!("{path} always has {key}")));
    promises.extend(one_or_more("type").map(|name| format!("{path} has type {name}")));
    promises.extend(list("enum").chain(schema.get("const")).map(|v| format!("{path} = {v}")));
    let referenced = schema["$ref"].as_str().map(|to| root.pointer(&to[1..]).unwrap());
    for part in list("anyOf").chain(list("oneOf")).chain(referenced) {
        collect_promises(root, part, path, promises);
    }
    for item in list("prefixItems").chain(schema.get("items")) {
        collect_promises(root, item, &format!("{path}[]"), promises);
    }
    for (key, property) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{key}");
        collect_promises(root, property, &path, promises);
        promises.insert(path);
    }
}

fn assert_none_lost(old: &BTreeSet<String>, new: &BTreeSet<String>, what: &str) {
    assert!(!old.is_empty(), "{what}");
    let lost: Vec<&String> = old.difference(new).collect();
    assert!(lost.is_empty(), "{what} lost {lost:#?}");
}

/// The tests of `deadheat-report` hold `docs/schema` to the types that are written.
#[test]
fn the_schemas_only_grow() {
    let promises = |path: &Path| {
        let (schema, mut promises) = (read_json(path), BTreeSet::new());
        collect_promises(&schema, &schema, "", &mut promises);
        promises
    };
    let current = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/schema");
    for release in Release::all() {
        for entry in std::fs::read_dir(release.file("schema")).unwrap() {
            let entry = entry.unwrap();
            let (old, new) = (promises(&entry.path()), promises(&current.join(entry.file_name())));
            assert_none_lost(&old, &new, &entry.file_name().to_string_lossy());
        }
    }
}

#[test]
fn the_recorded_commands_still_write_every_key() {
    let place = Place::new("compatibility-keys");
    place.build("subject", SOURCE);
    place.write("inputs.txt", "races\ndeadlock\n");
    place.write("programs.txt", "./subject races\n");
    let assert_keys = |commands: &[(String, String)]| {
        let (mut old, mut new) = (BTreeSet::new(), BTreeSet::new());
        for (fixture, command) in commands {
            let (name, rest) = command.split_once(' ').unwrap();
            let mut arguments = vec![name, "--format", "json", "-o", "new.json"];
            arguments.extend(rest.split(' '));
            let (status, output) = place.run(&arguments);
            assert!(matches!(status, 0 | 1), "{command}: {output}");
            let report = read_json(&place.join("new.json"));
            collect_keys(&report, "", &mut new);
            for recorded in Release::all().iter().map(|release| release.json(fixture)) {
                assert_eq!(report["version"], recorded["version"], "{command}");
                collect_keys(&recorded, "", &mut old);
            }
        }
        assert_none_lost(&old, &new, &commands[0].1);
    };
    // Which finding has an optional part depends on the schedule that proved it, so the hunts are compared as a group.
    assert_keys(&BUGS.map(|bug| {
        (
            format!("hunt-{bug}.json"),
            format!("hunt -j 1 --suspected -- ./subject {bug}"),
        )
    }));
    for (fixture, command) in [
        ("detect.json", "detect -j 1 -- ./subject races suspected"),
        (
            "explore.json",
            "explore -j 1 --most-inputs 6 --fixed environment --suspected -- ./subject x",
        ),
        ("selection.json", "select --inputs inputs.txt --all -- ./subject"),
        ("table.json", "table --plain 2 --store table programs.txt"),
        ("scan.json", "scan --no-cache subject"),
    ] {
        assert_keys(&[(fixture.into(), command.into())]);
    }
}

#[test]
fn an_old_selection_is_accepted_for_comparison() {
    for release in Release::all() {
        let place = Place::new("compatibility-against");
        place.build("subject", SOURCE);
        place.write("inputs.txt", "races\ndeadlock\n");
        let mut select = place.tool(&["select", "--inputs", "inputs.txt", "--format", "json", "--against"]);
        let output = select.arg(release.file("selection.json")).args(["--", "./subject"]);
        let output = output.output().unwrap();
        assert!(output.status.success(), "{}", crate::programs::text(&output));
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(report["against"].is_object(), "{report}");
    }
}
