//! Findings that the store could not take, because the disk is full or cannot be written.
//!
//! Each hunt numbers such findings by itself, so their ids clash with those of other hunts and of the store. And
//! `deadheat replay ID` would fail, or repeat another bug. So they get unused ids, and commands that replay their tokens.

use crate::options::Hunt;
use crate::program::input::{Input, shell_word};
use crate::store::Store;
use deadheat_confirm::Ready;
use deadheat_report::notice::StoreNotice;
use deadheat_report::{Finding, Notice};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::os::unix::ffi::OsStrExt;

/// Tracks the findings of a session that could not be written to the store.
#[derive(Debug, Default)]
pub(super) struct UnstoredFindings {
    pub has_any: bool,
    /// The shell command that replays each unstored finding, by its replay token.
    commands: HashMap<String, String>,
}

impl UnstoredFindings {
    /// Records which findings of a hunt are missing from the store, and returns their ids. `input` is the input that the hunt used.
    pub fn record_missing_findings(&mut self, hunt: &Hunt, store: Option<&Store>, input: &Input) -> Vec<String> {
        let is_stored = |finding: &&Finding| {
            let stored = store.map(|store| store.finding(&finding.fingerprint, input.program, hunt.handed_on.input));
            matches!(stored, Some(Ok(Some(stored))) if stored.id == finding.id && stored.verdict >= finding.verdict)
        };
        let mut ids = Vec::new();
        for finding in hunt.report.findings.iter().filter(|finding| !is_stored(finding)) {
            let commands = finding
                .replay
                .iter()
                .map(|token| (token.clone(), replay_command(token, input)));
            self.commands.extend(commands);
            ids.push(finding.id.clone());
        }
        self.has_any |= !ids.is_empty();
        ids
    }

    /// Makes the ids of a session's merged findings unique. Returns a notice with the commands of those without a stored run.
    pub fn assign_unique_ids(&self, findings: &mut [Finding], store: Option<&Store>) -> Option<Notice> {
        if !self.has_any {
            return None;
        }
        let last_stored = store.and_then(|store| store.last_label().ok()).unwrap_or(0);
        let (mut used, mut last) = (HashSet::new(), last_stored);
        let mut commands = BTreeMap::new();
        findings.sort_by_key(|finding| (finding.rank(), finding.number()));
        for finding in findings {
            let label = store.and_then(|store| store.known_label(&finding.fingerprint).ok()?);
            finding.id = label.unwrap_or_else(|| {
                let own: i64 = finding.id.trim_start_matches('F').parse().unwrap_or(0);
                let number = if own > last_stored && !used.contains(&own) {
                    own
                } else {
                    last + 1
                };
                used.insert(number);
                last = last.max(number);
                format!("F{number}")
            });
            let command = finding.replay.as_ref().and_then(|token| self.commands.get(token));
            commands.extend(command.map(|command| (finding.id.clone(), command.clone())));
        }
        (!commands.is_empty()).then(|| StoreNotice::NotStored(commands).into())
    }
}

/// The shell command that replays a run from its `token` (its encoded schedule) with this input. If the input has standard input, the
/// command has the placeholder `FILE` for it.
pub(super) fn replay_command(token: &str, input: &Input) -> String {
    let mut words: Vec<Vec<u8>> = Vec::new();
    if std::env::current_dir().is_ok_and(|here| here.as_os_str().as_bytes() != input.directory) {
        words.extend([b"-C".into(), input.directory.clone()]);
    }
    let own: HashMap<_, _> = std::env::vars_os().collect();
    for (name, value) in &input.environment {
        if own.get(std::ffi::OsStr::from_bytes(name)).map(|own| own.as_bytes()) != Some(value) {
            words.push([&name[..], b"=", value].concat());
        }
    }
    if !words.is_empty() {
        words.insert(0, b"env".into());
    }
    let mut options: Vec<String> = ["deadheat", "replay", token].map(String::from).into();
    options.extend(input.setup.iter().map(|setup| format!("--setup={setup}")));
    if let Some(client) = &input.client {
        options.push(format!("--with={}", client.command));
        options.extend(match &client.ready {
            Ready::Listening => None,
            Ready::Port(port) => Some(format!("--ready=port:{port}")),
            Ready::File(file) => Some(format!("--ready=file:{file}")),
            Ready::Line(line) => Some(format!("--ready=line:{line}")),
        });
    }
    options.extend((!input.follow).then(|| "--no-follow".into()));
    options.extend((!input.stdin.is_empty()).then(|| "--stdin=FILE".into()));
    options.push("--".into());
    words.extend(options.into_iter().map(String::into_bytes));
    // The name is the program's `argv[0]`, which a run may depend on. Without a slash it may not lead to the file.
    let program = if input.name.contains(&b'/') {
        &input.name
    } else {
        &input.file
    };
    let words = words.iter().chain([program]).chain(&input.args);
    words.map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}
