//! `manifest.json`: what a bundle runs, and what the run must show.

use super::environment::StackUse;
use crate::program::hash::Fnv;
use deadheat_confirm::{Client, Outcome, Run};
use deadheat_model::HarmKind;
use deadheat_report::Finding;
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};

/// The version of the bundle format.
pub const FORMAT: u32 = 1;

/// The description of a bundle.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Manifest {
    /// [`FORMAT`].
    pub format: u32,
    /// The finding.
    pub finding: Finding,
    /// The executable.
    pub program: InnerPath,
    /// `argv[0]`.
    pub name: Word,
    /// The arguments.
    pub arguments: Vec<Word>,
    /// The working directory.
    pub directory: InnerPath,
    /// The environment variables that the run depends on.
    pub environment: Vec<(Word, Word)>,
    /// Further variables that it depends on, whose values are withheld: the name and the length of each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<(Word, u16)>,
    /// The shell command that prepares the run.
    pub setup: Option<String>,
    /// The client of a server.
    pub client: Option<Client>,
    /// Whether child processes are controlled.
    pub follow: bool,
    /// The random numbers and times that an exploration chose.
    pub values: Vec<(u32, Vec<Option<u8>>)>,
    /// The bundled shared libraries, in load order.
    pub libraries: Vec<InnerPath>,
    /// The bundled programs that the first one starts.
    pub children: Vec<InnerPath>,
    /// The libraries that are expected on the replaying machine, each with a hash of the recorded version.
    pub system_libraries: Vec<(String, u64)>,
    /// The absolute paths in the command and the environment that a replay rewrites, each with its target.
    pub relocations: Vec<(Word, InnerPath)>,
    /// The stack space that the original command and environment took.
    pub stack: StackUse,
    /// What the recorded run showed.
    pub expected: Signature,
}

/// An argument or a path. In JSON it is a string, or a list of bytes if it is not UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Spelling", into = "Spelling")]
pub struct Word(pub OsString);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Spelling {
    Text(String),
    Bytes(Vec<u8>),
}

impl From<Spelling> for Word {
    fn from(spelling: Spelling) -> Word {
        Word(match spelling {
            Spelling::Text(text) => text.into(),
            Spelling::Bytes(bytes) => OsString::from_vec(bytes),
        })
    }
}

impl From<Word> for Spelling {
    fn from(word: Word) -> Spelling {
        let text = word.0.into_string();
        text.map_or_else(|bytes| Spelling::Bytes(bytes.into_vec()), Spelling::Text)
    }
}

/// A relative path without `..`, which cannot leave the directory that it is joined to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Word", into = "Word")]
pub struct InnerPath(PathBuf);

impl InnerPath {
    /// Checks a path from a bundle.
    pub fn new(path: &Path) -> Option<InnerPath> {
        let is_inner = |part| matches!(part, Component::Normal(_) | Component::CurDir);
        path.components().all(is_inner).then(|| InnerPath::mirroring(path))
    }

    /// The place of an absolute path below `root/`. Bundles hold no links, so `..` is resolved by name.
    pub fn mirroring(path: &Path) -> InnerPath {
        let mut inner = PathBuf::new();
        for part in path.components() {
            match part {
                Component::Normal(name) => inner.push(name),
                Component::ParentDir => drop(inner.pop()),
                _ => {}
            }
        }
        InnerPath(inner)
    }

    /// The relative path.
    pub fn as_path(&self) -> &Path {
        &self.0
    }

    /// The path on the machine that made the bundle.
    pub fn original(&self) -> PathBuf {
        Path::new("/").join(&self.0)
    }
}

impl TryFrom<Word> for InnerPath {
    type Error = String;

    fn try_from(word: Word) -> Result<InnerPath, String> {
        InnerPath::new(Path::new(&word.0)).ok_or_else(|| format!("the path {} leaves its directory", word.0.display()))
    }
}

impl From<InnerPath> for Word {
    fn from(path: InnerPath) -> Word {
        Word(path.0.into())
    }
}

impl<T: AsRef<OsStr>> From<&T> for Word {
    fn from(word: &T) -> Word {
        Word(word.as_ref().into())
    }
}

/// What makes two runs the same execution. It holds no address and no path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// The hash of the schedule; none for a finding whose runs vary with a client.
    pub schedule_hash: Option<u64>,
    /// How the run failed.
    failure: Option<HarmKind>,
    /// Its exit status.
    status: Option<i32>,
    /// Whether two threads were paused at racing accesses.
    met: bool,
    /// Whether it had unordered accesses.
    unordered: bool,
    /// Whether it misused synchronisation.
    misused: bool,
    /// The hash of the standard output, if an oracle rejected it.
    output: Option<u64>,
}

impl Signature {
    /// The signature of a run that is meant to show a finding.
    pub fn of(run: &Run, finding: &Finding) -> Signature {
        let (records, outcome, is_exact) = (&run.records, Outcome::of(run), !finding.varies);
        let by_oracle = finding.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Check);
        Signature {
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
