//! Locates the statements of a stored race in the new build, so that directed runs can target them.

use super::FindingToVerify;
use crate::program::site_index::SiteIndex;
use crate::program::statement::Statement;
use deadheat_confirm::Program;
use deadheat_model::{AccessKind, SiteKind, Verdict};
use deadheat_report::finding::Access;
use deadheat_report::{Finding, names};
use deadheat_wire::record::Module;
use std::collections::BTreeSet;
use std::path::Path;

/// The maximum number of a bug's racing pairs that are looked up.
const MAX_RELOCATED_RACES: usize = 8;

impl FindingToVerify {
    /// The bug's races, moved to their statements in the new build, as candidates for directed runs.
    pub(super) fn races_in_new_build(&self, program: &Program) -> Vec<Finding> {
        let races = self
            .entries
            .iter()
            .filter(|entry| entry.accesses.len() == 2)
            .take(MAX_RELOCATED_RACES);
        let frames = races
            .clone()
            .flat_map(|race| &race.accesses)
            .filter_map(|access| access.stack.first());
        let libraries = frames
            .map(|frame| frame.module.clone())
            .filter(|path| path.as_bytes() != self.input.file);
        let files: BTreeSet<String> = libraries.chain([program.file.display().to_string()]).collect();
        let module = |path| Module {
            path,
            bias: 0,
            sites: 0,
            calls: false,
        };
        let modules: Vec<Module> = files.into_iter().map(module).collect();
        let sites = std::cell::LazyCell::new(|| SiteIndex::read(&modules));
        let aim = |race: &Finding| {
            Some(Finding {
                accesses: race
                    .accesses
                    .iter()
                    .map(|access| locate_access_in_new_build(access, &sites))
                    .collect::<Option<_>>()?,
                verdict: Verdict::Suspected,
                evidence: None,
                harm: None,
                replay: None,
                ..race.clone()
            })
        };
        races.filter_map(aim).collect()
    }
}

/// Maps an access of the old build to the nearest statement in the new build that has the same kind and is in the same function.
fn locate_access_in_new_build(access: &Access, sites: &SiteIndex) -> Option<Access> {
    let name = |file: &str| Path::new(file).file_name().map(std::ffi::OsStr::to_owned);
    let has_kind = |kind: SiteKind| match access.kind {
        AccessKind::Free => kind == SiteKind::Free,
        AccessKind::Read => !kind.writes() || kind == SiteKind::ReadWrite,
        AccessKind::Write | AccessKind::ReadWrite => kind.writes() && kind != SiteKind::Free,
    };
    // Stored names are demangled, or not if an earlier version stored them.
    let function = names::demangle_cpp20(&access.function);
    let is_in_function = |new: &Statement| {
        let rest = function.strip_prefix(&*names::demangle_cpp20(&new.function));
        rest.is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
    };
    let fits = |new: &&Statement| {
        new.line > 0
            && has_kind(new.kind)
            && new.kind.is_atomic() == access.atomic
            && name(&new.file) == name(&access.file)
            && is_in_function(new)
    };
    let distance = |new: &&Statement| (new.column != access.column, new.line.abs_diff(access.line));
    let new = sites.all().filter(fits).min_by_key(distance)?;
    Some(Access {
        file: new.file.clone(),
        directory: new.directory.clone(),
        line: new.line,
        column: new.column,
        ..access.clone()
    })
}
