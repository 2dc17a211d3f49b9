//! Writes tests into a temporary workspace whose members are `app` and its dependency `structures`.

// This is only checked here, which is quicker than linking it.
#[allow(dead_code)]
#[path = "../examples/new_test.rs"]
mod new_test_example;

use deadheat_scaffold::{NewTestError, NewTestOptions, WrittenTestSummary, generate_test_file};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const APP: &str = "\u{feff}[package] # Kept.\r\nname   = \"app\"\r\nversion = \"0.1.0\"\r\nedition = \"2024\"\r\n\r\n\
                   [dependencies]\r\nstructures = { path = \"../structures\" }\r\n";

struct Workspace(TempDir);

impl Workspace {
    fn new() -> Workspace {
        Workspace::with_library(include_str!("fixtures/structures.rs"))
    }

    /// `app` re-exports the type `Lock` of this library.
    fn with_library(library: &str) -> Workspace {
        let workspace = Workspace(TempDir::new().unwrap());
        let structures =
            "[package]\nname = \"structures\"\nversion = \"0.1.0\"\nedition = \"2021\"\nautotests = false\n";
        for (name, content) in [
            (
                "Cargo.toml",
                "[workspace]\nresolver = \"2\"\nmembers = [\"*\"]\nexclude = [\"target\"]\n",
            ),
            ("app/Cargo.toml", APP),
            ("app/src/lib.rs", "pub use structures::Lock as Renamed;\n"),
            ("structures/Cargo.toml", structures),
            ("structures/src/lib.rs", library),
        ] {
            let path = workspace.0.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        workspace
    }

    fn new_test(&self, package: Option<&str>, type_name: &str) -> Result<WrittenTestSummary, NewTestError> {
        generate_test_file(&NewTestOptions {
            type_name: type_name.into(),
            package: package.map(String::from),
            manifest_path: Some(self.0.path().join("Cargo.toml")),
            offline: true,
        })
    }

    fn cargo(&self, arguments: &[&str]) -> String {
        let output = Command::new(env!("CARGO"))
            .args(arguments)
            .current_dir(&self.0)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

/// The files and directories outside the target directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(directory)
        .into_iter()
        .flatten()
        .map(|entry| entry.unwrap().path())
    {
        if !path.ends_with("target") {
            all.extend(contents(&path));
            all.insert(path.clone(), fs::read(path).ok());
        }
    }
    all
}

/// White space and braces depend on whether rustfmt is installed.
fn assert_has(test: &WrittenTestSummary, parts: &[&str]) {
    let dense = |text: &str| text.replace([' ', '\n', '{', '}'], "");
    let text = fs::read_to_string(&test.file).unwrap();
    for part in parts {
        assert!(dense(&text).contains(&dense(part)), "{part} is missing in\n{text}");
    }
}

fn assert_lacks(test: &WrittenTestSummary, parts: &[&str]) {
    let text = fs::read_to_string(&test.file).unwrap();
    for part in parts {
        assert!(!text.contains(part), "{part} is in\n{text}");
    }
}

#[test]
fn methods_become_operations_and_the_workspace_keeps_its_members() {
    let workspace = Workspace::new();
    let map = workspace.new_test(Some("app"), "Map").unwrap();
    assert_eq!(
        (&*map.type_path, map.operations, map.left_out),
        ("structures::Map", 4, 2)
    );
    assert_has(
        &map,
        &[
            "Test::new(structures::Map::<u8, Payload>::new)",
            r#".op_with("insert", |map, (key, value): (u8, Payload)| map.insert(key, value))"#,
            r#".future_with("get", |map, key: u8| async move { map.get(&key).await })"#,
            r#".op("values", |map| sorted(map.values()))"#,
            r#".op("size", |map| map.size())"#,
            r#"// .op("needs_copy", |map| map.needs_copy())"#,
            "// Left out, as it needs exclusive access: reset",
        ],
    );
    assert_eq!(
        fs::read_to_string(map.edited_manifest.unwrap()).unwrap(),
        format!("{APP}\r\n[dev-dependencies]\r\ndeadheat-api = {{ path = \"../third-party/deadheat-api\" }}\r\n")
    );
    assert!(map.copied_api.unwrap().join("LICENSE-MIT").exists());

    fs::write(map.file.with_file_name("renamed_concurrent.rs"), "//! Kept.\n").unwrap();
    let lock = workspace.new_test(Some("app"), "Renamed").unwrap();
    assert_eq!((&*lock.target, &lock.edited_manifest), ("renamed_concurrent_2", &None));
    assert_has(
        &lock,
        &["app::Renamed::<u8>::new(2)", r#".guard("lock""#, "**guard = value"],
    );

    let channel = workspace.new_test(Some("structures"), "slot::Sender").unwrap();
    assert_eq!(channel.copied_api, None);
    assert_has(
        &channel,
        &[
            "Test::pair(structures::slot::channel::<Payload>)",
            r#".consume_with("send", |sender, value: Payload| sender.send(value))"#,
            r#".op("take", |receiver| receiver.take())"#,
        ],
    );

    let metadata = workspace.cargo(&["metadata", "--no-deps", "--format-version=1", "--offline"]);
    let metadata: serde_json::Value = serde_json::from_str(&metadata).unwrap();
    assert_eq!(metadata["workspace_members"].as_array().unwrap().len(), 2);
}

#[test]
fn each_constructor_and_method_is_called_or_named() {
    let workspace = Workspace::with_library(include_str!("fixtures/coverage.rs"));
    let table = workspace.new_test(Some("app"), "Table").unwrap();
    assert_has(
        &table,
        &[
            "Test::new(structures::Table::<Payload>::new)",
            r#".constructor("with_capacity", || structures::Table::<Payload>::with_capacity(2))"#,
            r#".constructor("with_capacity_1", || structures::Table::<Payload>::with_capacity(1))"#,
            "// Left out, as this constructor gives another type: shared",
            "// Left out, as no value is known for `file`: from_file",
            r#".op_with("get", |table, index: usize| table.get(index - 1).map(|item| (*item).clone()))"#,
            r#".try_guard_with("get-held", |table, index: usize| table.get(index - 1)"#,
            r#".op("position", |guard| guard.position())"#,
            r#".guard("vacancy", |table| table.vacancy()"#,
            r#".consume_with("fill", |guard, value: Payload| guard.fill(value))"#,
            "// Left out, as an operation of a guard cannot be a future: ready",
            "// Not called on a returned `Receipt`: position",
            "table.truncate(len)",
            "// Left out, as its result depends on the time: expire",
            "// Left out, as it is deprecated: wipe",
            "// Left out, as it does not take `self`: version",
            "// Left out, as it needs other generic arguments: sum",
            "// Left out, as the trait belongs to another crate: impl Extend",
        ],
    );
    assert_lacks(&table, &["default", "with_capacity(0)", "returned `Vacancy`"]);
    assert_eq!((table.operations, table.left_out), (7, 8));

    let lock = workspace.new_test(Some("app"), "structures::Lock").unwrap();
    assert_has(
        &lock,
        &["// Left out, as the test has 5 further constructors already: six"],
    );
    assert_lacks(&lock, &["new_1"]);

    assert_has(
        &workspace.new_test(Some("app"), "Lazy").unwrap(),
        &[
            "Test::new(structures::Lazy::<Payload>::new)",
            r#".op("try_init-fails", |lazy| lazy.try_init(|| Err(())))"#,
            r#".future_guard("lock", |lazy| async move { Some(lazy.lock().await) }"#,
            r#".consume("unlock_fair", |guard| structures::LazyGuard::unlock_fair(guard))"#,
            "// Left out, as it does not take `self`: bump",
            r#".op("clear", |lazy| lazy.clear())"#,
        ],
    );

    let channel = workspace.new_test(Some("app"), "AsyncSender").unwrap();
    assert_has(
        &channel,
        &[
            "Test::pair(|| structures::bounded_async(2))",
            r#".constructor("bounded_async_1", || structures::bounded_async(1))"#,
            r#".constructor("bounded_async_0", || structures::bounded_async(0))"#,
            r#".constructor("unbounded_async", structures::unbounded_async)"#,
            "// Left out, as this constructor gives another type: bounded",
            "// Left out, as the timer of its future may need a runtime: send_timeout",
            "// Left out, as its guard cannot be kept, and the release is a second step: reserve_owned,",
            "//     reserve_many",
            r#".future("closed", |receiver| receiver.closed())"#,
            "// Left out, as its future also drops the handle, which is a second step: into_closed",
            "receiver.recv_timeout(TIMEOUT)",
            "receiver.recv_deadline(std::time::Instant::now() + TIMEOUT)",
        ],
    );
}

#[test]
fn bad_input_changes_nothing() {
    let workspace = Workspace::new();
    let before = contents(workspace.0.path());
    let error = |package, type_name| {
        let error = workspace.new_test(package, type_name).unwrap_err();
        assert_eq!(contents(workspace.0.path()), before, "{error}");
        error
    };
    assert!(matches!(error(None, "Map"), NewTestError::VirtualManifest(members) if members == ["app", "structures"]));
    assert!(matches!(error(Some("lib"), "Map"), NewTestError::UnknownPackage { .. }));
    assert!(matches!(error(Some("app"), "Map<u8>"), NewTestError::InvalidName(_)));
    assert!(matches!(error(Some("app"), "Tree"), NewTestError::UnknownType { .. }));
    assert!(matches!(error(Some("app"), "Sender"), NewTestError::AmbiguousType { paths, .. } if paths.len() == 2));
    assert!(matches!(
        error(Some("app"), "structures::other::Sender"),
        NewTestError::NoConstructor(_)
    ));
    assert!(matches!(error(Some("app"), "Inert"), NewTestError::NoOperations(_)));
}
