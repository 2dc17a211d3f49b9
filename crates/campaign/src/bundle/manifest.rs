//! `manifest.json`: what a bundle runs, and what the run must show.

use super::environment::ArgsAndEnvSize;
use crate::program::hash::Fnv;
use deadheat_confirm::{Client, Outcome, Run};
use deadheat_model::HarmKind;
use deadheat_report::Finding;
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};

/// The version of the bundle format.
pub const BUNDLE_FORMAT_VERSION: u32 = 1;

/// The contents of a bundle's `manifest.json`: the finding, the command to run, and what a replay must show.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BundleManifest {
    /// The version of the bundle format, which is [`BUNDLE_FORMAT_VERSION`] in a new bundle.
    pub format: u32,
    /// The finding that the bundle reproduces.
    pub finding: Finding,
    /// The path of the executable, below the bundle's `root/`.
    pub program: SafeRelativePath,
    /// The name under which the program is started (`argv[0]`).
    pub name: SerdeOsString,
    /// The program's command-line arguments.
    pub arguments: Vec<SerdeOsString>,
    /// The working directory.
    pub directory: SafeRelativePath,
    /// The environment variables that the run depends on.
    pub environment: Vec<(SerdeOsString, SerdeOsString)>,
    /// Further variables that the run depends on, but whose values are kept out of the bundle: the name and value length of each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<(SerdeOsString, u16)>,
    /// The shell command that prepares the run.
    pub setup: Option<String>,
    /// The client command to run against the program, if the program is a server.
    pub client: Option<Client>,
    /// Whether child processes also run under deadheat's scheduler.
    pub follow: bool,
    /// The random numbers and clock readings that input exploration chose for the program.
    pub values: Vec<(u32, Vec<Option<u8>>)>,
    /// The bundled shared libraries, in load order.
    pub libraries: Vec<SafeRelativePath>,
    /// The bundled programs that the main program starts as child processes.
    pub children: Vec<SafeRelativePath>,
    /// The libraries that are expected on the replaying machine, each with a hash of the recorded version.
    pub system_libraries: Vec<(String, u64)>,
    /// The absolute paths in the command and the environment that a replay rewrites, each with its target.
    pub relocations: Vec<(SerdeOsString, SafeRelativePath)>,
    /// The stack space that the original command and environment took.
    pub stack: ArgsAndEnvSize,
    /// The signature of the recorded run, which a replay must match.
    pub expected: RunSignature,
}

/// An argument or a path. In JSON it is a string, or a list of bytes if it is not UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "TextOrBytes", into = "TextOrBytes")]
pub struct SerdeOsString(pub OsString);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum TextOrBytes {
    Text(String),
    Bytes(Vec<u8>),
}

impl From<TextOrBytes> for SerdeOsString {
    fn from(spelling: TextOrBytes) -> SerdeOsString {
        SerdeOsString(match spelling {
            TextOrBytes::Text(text) => text.into(),
            TextOrBytes::Bytes(bytes) => OsString::from_vec(bytes),
        })
    }
}

impl From<SerdeOsString> for TextOrBytes {
    fn from(word: SerdeOsString) -> TextOrBytes {
        let text = word.0.into_string();
        text.map_or_else(|bytes| TextOrBytes::Bytes(bytes.into_vec()), TextOrBytes::Text)
    }
}

/// A relative path without `..`, which cannot leave the directory that it is joined to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "SerdeOsString", into = "SerdeOsString")]
pub struct SafeRelativePath(PathBuf);

impl SafeRelativePath {
    /// Validates a path read from a bundle. Returns `None` if it is absolute or contains `..`.
    pub fn new(path: &Path) -> Option<SafeRelativePath> {
        let is_inner = |part| matches!(part, Component::Normal(_) | Component::CurDir);
        path.components()
            .all(is_inner)
            .then(|| SafeRelativePath::from_absolute(path))
    }

    /// Maps an absolute path to its location below the bundle's `root/`. Bundles hold no links, so `..` is resolved lexically.
    pub fn from_absolute(path: &Path) -> SafeRelativePath {
        let mut inner = PathBuf::new();
        for part in path.components() {
            match part {
                Component::Normal(name) => inner.push(name),
                Component::ParentDir => drop(inner.pop()),
                _ => {}
            }
        }
        SafeRelativePath(inner)
    }

    /// The relative path.
    pub fn as_path(&self) -> &Path {
        &self.0
    }

    /// The absolute path that this file had on the machine that made the bundle.
    pub fn original_absolute_path(&self) -> PathBuf {
        Path::new("/").join(&self.0)
    }
}

impl TryFrom<SerdeOsString> for SafeRelativePath {
    type Error = String;

    fn try_from(word: SerdeOsString) -> Result<SafeRelativePath, String> {
        SafeRelativePath::new(Path::new(&word.0))
            .ok_or_else(|| format!("the path {} leaves its directory", word.0.display()))
    }
}

impl From<SafeRelativePath> for SerdeOsString {
    fn from(path: SafeRelativePath) -> SerdeOsString {
        SerdeOsString(path.0.into())
    }
}

impl<T: AsRef<OsStr>> From<&T> for SerdeOsString {
    fn from(word: &T) -> SerdeOsString {
        SerdeOsString(word.as_ref().into())
    }
}

/// The properties that two runs must share to count as the same execution. A signature contains no address and no path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSignature {
    /// The hash of the schedule, or `None` if a client process makes the schedule vary between runs.
    pub schedule_hash: Option<u64>,
    /// How the run failed.
    failure: Option<HarmKind>,
    /// The exit status of the run.
    status: Option<i32>,
    /// Whether two threads were paused at racing accesses.
    met: bool,
    /// Whether the run had conflicting accesses that no synchronisation ordered.
    unordered: bool,
    /// Whether the run misused a synchronisation primitive.
    misused: bool,
    /// The hash of the standard output, if an oracle rejected it.
    output: Option<u64>,
}

impl RunSignature {
    /// Extracts from a run that is meant to show `finding` the properties that a replay must match.
    pub fn from_run(run: &Run, finding: &Finding) -> RunSignature {
        let (records, outcome, is_exact) = (&run.records, Outcome::of(run), !finding.varies);
        let by_oracle = finding.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Check);
        RunSignature {
            schedule_hash: records.schedule_hash().filter(|_| is_exact),
            failure: outcome.as_harm().map(|harm| harm.kind).filter(|_| is_exact),
            status: match outcome {
                Outcome::Exit(status) if is_exact => Some(status),
                _ => None,
            },
            met: !records.meetings.is_empty(),
            unordered: (is_exact || finding.evidence == Some(deadheat_model::Evidence::Unordered))
                && !records.unordered.is_empty(),
            misused: is_exact && !records.misuses.is_empty(),
            output: (by_oracle && run.judgement.is_none()).then(|| Fnv::default().bytes(&run.stdout.kept).number()),
        }
    }
}
