//! The fixtures of one release.

use crate::programs::Place;
use serde_json::Value;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The source of the recorded program.
pub const SOURCE: &str = include_str!("releases/subject.c");

/// The program's arguments in the recorded hunts; `hunt-NAME.json` is the report of each.
pub const BUGS: [&str; 5] = ["races", "deadlock", "atomicity", "free", "misuse"];

/// The store's database, relative to the program's directory.
pub const DATABASE: &str = ".deadheat/store.sqlite";

/// The bundle of a finding. It has the program.
pub const BUNDLE: &str = "bundle.tar.gz";

/// A directory of fixtures.
pub struct Release(PathBuf);

impl Release {
    /// All recorded releases.
    pub fn all() -> Vec<Release> {
        let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility/releases");
        let paths = fs::read_dir(releases).unwrap().map(|entry| entry.unwrap().path());
        let all: Vec<Release> = paths.filter(|path| path.is_dir()).map(Release).collect();
        assert!(!all.is_empty());
        all
    }

    /// Whether it is the release of this commit.
    pub fn is(&self, commit: &str) -> bool {
        self.0.ends_with(commit)
    }

    /// The path of a fixture.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// A JSON fixture.
    pub fn json(&self, name: &str) -> Value {
        read_json(&self.file(name))
    }

    /// The findings of the recorded hunt for one of [`BUGS`].
    pub fn findings(&self, bug: &str) -> Vec<Value> {
        let report = self.json(&format!("hunt-{bug}.json"));
        let findings = report["findings"].as_array().unwrap();
        assert!(!findings.is_empty(), "{bug}");
        findings.clone()
    }

    /// A new directory with the program as that release built it (`subject`), its source and its store. The store still
    /// names the directory in which it was recorded.
    pub fn unpack(&self, test: &str) -> Place {
        let place = Place::new(&format!("compatibility-{test}"));
        place.write("subject.c", SOURCE);
        fs::create_dir(place.join(".deadheat")).unwrap();
        self.decompress("store.sqlite.zst", Command::new("tee").arg(place.join(DATABASE)));
        if self.has(BUNDLE) {
            let mut tar = Command::new("tar");
            tar.arg("-xzf").arg(self.file(BUNDLE)).arg("-C").arg(place.join(""));
            tar.args(["--strip-components=3", "root/tmp/deadheat-fixture/subject"]);
            assert!(tar.status().unwrap().success());
        } else {
            self.decompress("subject.zst", Command::new("tee").arg(place.join("subject")));
        }
        fs::set_permissions(place.join("subject"), fs::Permissions::from_mode(0o755)).unwrap();
        place
    }

    /// Whether the release has a fixture. The first one had no suites, shards or bundles.
    pub fn has(&self, name: &str) -> bool {
        self.file(name).exists()
    }

    /// Pipes a decompressed fixture into a command that writes the files. A descriptor opened here could leak into a
    /// process that another test is starting, and the program would then fail to run with ETXTBSY.
    pub fn decompress(&self, name: &str, writer: &mut Command) {
        let mut decoder = ruzstd::decoding::StreamingDecoder::new(File::open(self.file(name)).unwrap()).unwrap();
        let mut writer = writer.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        std::io::copy(&mut decoder, &mut writer.stdin.take().unwrap()).unwrap();
        assert!(writer.wait().unwrap().success());
    }
}

/// Parses a JSON file.
pub fn read_json(path: &Path) -> Value {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_str(&text).unwrap()
}

/// Asserts that `new` has every key and value of `old`. It may have more keys.
pub fn assert_contains(new: &Value, old: &Value, path: &str) {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            for (key, old) in old {
                let new = new.get(key).unwrap_or_else(|| panic!("{path}.{key} is missing"));
                assert_contains(new, old, &format!("{path}.{key}"));
            }
        }
        (Value::Array(new), Value::Array(old)) if new.len() == old.len() => {
            for (index, (new, old)) in new.iter().zip(old).enumerate() {
                assert_contains(new, old, &format!("{path}[{index}]"));
            }
        }
        (Value::Number(new), Value::Number(old)) => assert_eq!(new.as_f64(), old.as_f64(), "{path}"),
        _ => assert_eq!(new, old, "{path}"),
    }
}
