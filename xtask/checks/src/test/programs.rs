//! Lists the tests in the test executables that cargo has built, and makes a task for the queue of each.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::layout::{self, part};
use crate::process;
use crate::queue::{Status, Task};

/// A line of cargo's JSON output that names a built executable.
#[derive(Deserialize)]
struct BuiltExecutable {
    executable: PathBuf,
    manifest_path: PathBuf,
    target: BuiltExecutableTarget,
    profile: BuiltExecutableProfile,
}

#[derive(Deserialize)]
struct BuiltExecutableTarget {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct BuiltExecutableProfile {
    test: bool,
}

impl BuiltExecutable {
    fn package_directory(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(Path::new("."))
    }

    /// The prefix of this program's task names: the package's folder, and `unit` or the name of the integration test program.
    fn task_name_prefix(&self) -> String {
        let folder = self
            .package_directory()
            .strip_prefix(layout::root())
            .unwrap_or(self.package_directory());
        let folder = folder.strip_prefix("crates").unwrap_or(folder).display();
        match self.target.kind == ["test"] {
            true => format!("{folder} {}", self.target.name),
            false => format!("{folder} unit"),
        }
    }

    fn list_test_names(&self, options: &[&str]) -> Result<BTreeSet<String>, String> {
        let mut command = Command::new(&self.executable);
        let listing = process::output(command.args(["--list", "--format=terse"]).args(options))?;
        let names = listing.lines().filter_map(|line| line.strip_suffix(": test"));
        Ok(names.map(str::to_owned).collect())
    }

    fn task_for_test(&self, test: &str, dist: &Path) -> Task<'static> {
        let mut command = Command::new(&self.executable);
        command.args(["--exact", "--nocapture", test]);
        command.current_dir(self.package_directory());
        command.env("CARGO_MANIFEST_DIR", self.package_directory());
        command.env("DEADHEAT_DIST", dist);
        command.env("DEADHEAT_TEST_TOOL", dist.join(part::TOOL));
        let name = format!("{} {test}", self.task_name_prefix());
        Task::new(name, move || Status::from_running_command(&mut command))
    }
}

fn parse_test_executables(cargo_output: &str) -> impl Iterator<Item = BuiltExecutable> {
    let artifacts = cargo_output.lines().filter_map(|line| serde_json::from_str(line).ok());
    artifacts.filter(|artifact: &BuiltExecutable| artifact.profile.test)
}

/// A task for each Rust test that is not marked `#[ignore]`, in the executables that `cargo_output` names. The tests use the deadheat
/// installation in `dist`.
pub fn tasks_for_rust_tests(cargo_output: &str, dist: &Path) -> Result<Vec<Task<'static>>, String> {
    let (mut tasks, mut all_ignored) = (Vec::new(), 0);
    for program in parse_test_executables(cargo_output) {
        let (all, ignored) = (program.list_test_names(&[])?, program.list_test_names(&["--ignored"])?);
        all_ignored += ignored.len();
        tasks.extend(all.difference(&ignored).map(|test| program.task_for_test(test, dist)));
    }
    let count = tasks.len();
    println!("listed {count} Rust tests, and {all_ignored} that only `make test-full` runs");
    Ok(tasks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::fs;

    fn artifact(kind: &str, executable: Option<&Path>, test: bool) -> String {
        let (target, profile) = (json!({"kind": [kind], "name": "integration"}), json!({"test": test}));
        let manifest = layout::root().join("crates/wire/Cargo.toml");
        json!({"executable": executable, "manifest_path": manifest, "target": target, "profile": profile}).to_string()
    }

    #[test]
    fn each_test_of_each_test_program_is_a_task() {
        let own = std::env::current_exe().unwrap();
        let lines = [
            artifact("lib", None, false),
            artifact("bin", Some(Path::new("/tool")), false),
            artifact("lib", Some(&own), true),
            artifact("test", Some(&own), true),
            json!({"reason": "build-finished"}).to_string(),
        ];
        let tasks = tasks_for_rust_tests(&lines.join("\n"), Path::new("dist")).unwrap();
        let this = "test::programs::tests::each_test_of_each_test_program_is_a_task";
        let names = Vec::from_iter(tasks.iter().filter_map(|task| task.name.strip_suffix(this)));
        assert_eq!(names, ["wire unit ", "wire integration "]);
    }

    #[test]
    fn a_missing_program_is_an_error() {
        assert!(tasks_for_rust_tests(&artifact("lib", Some(Path::new("/missing")), true), Path::new("dist")).is_err());
    }

    fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
        let entries = fs::read_dir(directory).into_iter().flatten();
        entries.map(|entry| entry.unwrap().path())
    }

    /// Cargo does not look for the files of a program that the manifest names, so a forgotten one would never run.
    #[test]
    fn a_crate_has_one_integration_program_with_all_its_tests_and_examples() {
        for package in entries(&layout::root().join("crates")) {
            let tests = package.join("tests");
            let is_module = |path: &PathBuf| path.extension() == Some("rs".as_ref()) || path.join("mod.rs").exists();
            let modules = Vec::from_iter(entries(&tests).filter(is_module));
            let mut roots = Vec::from_iter(entries(&tests).map(|path| path.join("main.rs")));
            roots.push(tests.join("main.rs"));
            roots.retain(|root| root.exists());
            match fs::read_to_string(tests.join("main.rs")) {
                Ok(main) => {
                    for name in modules.iter().map(|path| path.file_stem().unwrap().to_string_lossy()) {
                        assert!(
                            name == "main" || main.contains(&format!("mod {name};")),
                            "{tests:?}: {name}"
                        );
                    }
                }
                Err(_) => roots.extend(modules),
            }
            assert!(roots.len() <= 1, "{roots:?}");
            let root = String::from_iter(roots.iter().map(|root| fs::read_to_string(root).unwrap()));
            for file in entries(&package.join("examples")).chain(entries(&package.join("benches"))) {
                let path = file.strip_prefix(&package).unwrap().display();
                assert!(root.contains(&format!("../{path}\"]")), "no test program has {file:?}");
            }
        }
    }
}
