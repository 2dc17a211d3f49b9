//! One bug, one finding: the entries of a report (racing pairs, crashes, failed checks) grouped by their cause.
//!
//! Each entry has an [`Origin`], which names the statements that it blames in a way that survives edits and rebuilds.
//! [`assign`] links the entries of a whole report and gives all of a group the same `cause`, the least key among them.
//! Every format shows and counts a [`Group`] as one finding.

mod link;
mod moved;
mod origin;
mod statement;

pub use crate::source::Sources;
use crate::text::hash;
pub use crate::finding::{Origin, Site};
pub use origin::command;

use crate::finding::{Access, Channel, Finding, Frame, Object};
use crate::frame::user_frames;
use deadheat_model::{FindingKind, Verdict};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The leading digits that a corrected fingerprint keeps of the one that collided.
pub const FAMILY_DIGITS: usize = 8;

/// One finding as a user counts it: the entries with one cause.
#[derive(Clone, Debug, PartialEq)]
pub struct Group<'a> {
    /// Never empty. The first has the best [rank](Finding::rank), and stands for the group.
    pub entries: Vec<&'a Finding>,
}

impl<'a> Group<'a> {
    /// The entry that stands for the group.
    pub fn main(&self) -> &'a Finding {
        self.entries[0]
    }

    /// The first location in the user's code that an entry has.
    pub fn location(&self) -> Option<Frame> {
        self.entries.iter().find_map(|entry| entry.location())
    }
}

/// Entries grouped by cause, in the order of the first entry of each group.
pub fn grouped<'a>(entries: impl IntoIterator<Item = &'a Finding>) -> Vec<Group<'a>> {
    grouped_by(entries, |entry| entry.cause_or_id().into())
}

/// The groups that a person reads. Warnings in a scan's report of the first release have no cause, and are folded if they
/// are similar.
pub(crate) fn for_reading<'a>(entries: &[&'a Finding]) -> Vec<Group<'a>> {
    grouped_by(entries.iter().copied(), |entry| {
        let has_own_cause = entry.cause.is_empty() || entry.cause == entry.fingerprint;
        let similar = (entry.origin.is_none() && has_own_cause).then(|| similarity(entry));
        similar.flatten().unwrap_or_else(|| entry.cause_or_id().into())
    })
}

fn grouped_by<'a>(entries: impl IntoIterator<Item = &'a Finding>, key: impl Fn(&Finding) -> String) -> Vec<Group<'a>> {
    let (mut groups, mut numbers) = (Vec::new(), HashMap::new());
    for entry in entries {
        let number = *numbers.entry(key(entry)).or_insert(groups.len());
        if number == groups.len() {
            groups.push(Group { entries: Vec::new() });
        }
        groups[number].entries.push(entry);
    }
    for group in &mut groups {
        // A race says more than a failure, and a use after free more than the crash that follows it.
        group.entries.sort_by_key(|entry| {
            let is_failure = entry.accesses.is_empty();
            (entry.rank(), is_failure, is_failure && entry.freed.is_none(), entry.channel.is_some())
        });
    }
    groups
}

/// Sets `cause` in all entries, and `origin` in those that have none.
pub fn assign<'a>(entries: impl IntoIterator<Item = &'a mut Finding>) {
    let mut entries: Vec<&mut Finding> = entries.into_iter().collect();
    let mut sources = Sources::default();
    for entry in entries.iter_mut().filter(|entry| entry.origin.is_none()) {
        entry.origin = Some(Origin::of(entry, None, &mut sources));
    }
    let with_origins = entries
        .iter()
        .filter_map(|entry| Some((&**entry, entry.origin.as_ref()?)));
    let with_origins: Vec<(&Finding, &Origin)> = with_origins.collect();
    let roots = link::groups(&with_origins);
    // Which pairs and failures a hunt shows varies, so the key comes from the kind of entry that varies least.
    let mut least = BTreeMap::new();
    for ((entry, origin), root) in with_origins.iter().zip(&roots) {
        let rank = (
            Reverse(entry.verdict.min(Verdict::Real)),
            entry.accesses.is_empty(),
            entry.channel.is_some(),
            origin::unlocked_and_locked(entry).is_none(),
            origin.sites.is_empty(),
        );
        let candidate = (
            rank,
            origin.key.clone(),
            entry.location().map(|frame| frame.path()),
            entry.fingerprint.clone(),
        );
        let known = least.entry(*root).or_insert_with(|| candidate.clone());
        *known = candidate.min(known.clone());
    }
    let mut least: Vec<_> = least.into_iter().collect();
    least.sort_by(|(_, a), (_, b)| a.cmp(b));
    let (mut causes, mut taken) = (HashMap::new(), HashSet::new());
    for (root, (_, mut key, ..)) in least {
        // Two programs may have the same statement in files and functions of the same name.
        while !taken.insert(key.clone()) {
            key = hash([&key]);
        }
        causes.insert(root, key);
    }
    for (entry, root) in entries.iter_mut().zip(&roots) {
        entry.cause.clone_from(&causes[root]);
    }
}

/// Whether a failure is decided, or happens, at a statement of this proven race.
pub fn explains(race: &Finding, failure: &Finding) -> bool {
    link::explains(race, failure)
}

/// Whether two entries, possibly of different builds, show the same bug. More tolerant than comparing `cause`, which can
/// change when another hunt proves other pairs of the bug.
pub fn is_same_bug(a: &Finding, b: &Finding) -> bool {
    !a.cause.is_empty() && a.cause == b.cause || has_same_origin(a, b)
}

/// Whether two entries blame the same statement, or are the same failure.
pub fn has_same_origin(a: &Finding, b: &Finding) -> bool {
    if a.accesses.is_empty() != b.accesses.is_empty() {
        return a
            .origin
            .as_ref()
            .zip(b.origin.as_ref())
            .is_some_and(|(a, b)| a.key == b.key);
    }
    let (Some(own), Some(other)) = (&a.origin, &b.origin) else {
        let (old, new) = if a.origin.is_none() { (a, b) } else { (b, a) };
        return matches_first_release(old, new);
    };
    if a.accesses.is_empty() {
        let ends_alike = own.failure.is_some() && own.failure == other.failure;
        let has_moved = || own.revision != other.revision && ends_alike && moved::is_same_failure(a, b);
        return own.is_same_failure(other) || has_moved();
    }
    // The keys of one build differ if its sources were readable only once.
    let is_same_build = || {
        let has_other_variable = own.sites.iter().zip(&other.sites).any(|(a, b)| a.has_other_variable(b));
        a.fingerprint == b.fingerprint && !has_other_variable && a.location() == b.location()
    };
    own.key == other.key || own.shares_site(other) || is_same_build()
}

/// An entry of the first release has only its fingerprint, which different bugs may share. So its place must recur too.
fn matches_first_release(old: &Finding, new: &Finding) -> bool {
    let accesses = new.accesses.iter().map(|access| &access.stack[..]);
    let waiting = new.threads.iter().map(|thread| &thread.stack[..]);
    let mut frames = accesses
        .chain(waiting)
        .chain(new.swapped_stacks())
        .flatten()
        .cloned()
        .chain(new.location())
        .chain(new.ended_at.iter().flat_map(|end| end.stack.clone()));
    let is_there =
        |place: Frame| frames.any(|frame| (frame.file_name(), frame.line) == (place.file_name(), place.line));
    let is_unique = old.accesses.iter().any(Access::is_direct) || old.misuse.is_some() || old.ended_at.is_some();
    same_family(&old.fingerprint, &new.fingerprint)
        && (is_unique && old.fingerprint == new.fingerprint
            || new.location().is_none()
            || old.threads.is_empty() && old.accesses.is_empty() && new.accesses.is_empty() && moved::is_same_failure(old, new)
            || old.location().is_none_or(is_there))
}

/// A fingerprint for one of several findings that would share `fingerprint`. It starts with the same digits.
pub fn corrected(fingerprint: &str, difference: &str) -> String {
    let family = fingerprint.get(..FAMILY_DIGITS).unwrap_or(fingerprint);
    format!("{family}{}", &hash([fingerprint, difference])[FAMILY_DIGITS..])
}

/// Whether two fingerprints are equal, or [`corrected`] from the same one.
pub fn same_family(a: &str, b: &str) -> bool {
    a == b || a.get(..FAMILY_DIGITS).is_some_and(|family| b.starts_with(family))
}

impl Channel {
    /// Equal for the races that pass through one channel. The innermost frame of an atomic operation is often a wrapper, so its caller counts too.
    fn key(&self) -> String {
        let places = user_frames(&self.stack).into_iter().take(2).map(Frame::place);
        hash(places.chain(self.race.clone()))
    }
}

impl Finding {
    /// Its place in a report: by verdict, except that a result that is only not atomic follows all other real findings.
    pub fn rank(&self) -> impl Ord + use<> {
        let is_minor = self.accesses.is_empty() && self.scenario.as_ref().is_some_and(|own| own.only_not_atomic);
        (Reverse(self.verdict.min(Verdict::Real)), is_minor, Reverse(self.verdict))
    }

    /// What another test's hunt recognises it by. The end of a failure's fingerprint is only known when that hunt is over.
    pub fn known_as(&self) -> impl Iterator<Item = String> + use<> {
        let family = self.fingerprint.get(..FAMILY_DIGITS).filter(|_| self.accesses.is_empty());
        let own = family.unwrap_or(&self.fingerprint).to_string();
        [own].into_iter().chain(self.channel.as_ref().map(Channel::key))
    }

    /// Gives the entry its own fingerprint if `known`, a proven entry with the same fingerprint, is another bug. A timing
    /// assumption of one test is not the bug that fails the same check in another.
    pub fn separate_from(&mut self, known: &Finding) {
        if (self.verdict == Verdict::Timing) != (known.verdict == Verdict::Timing) {
            let key = self.origin.as_ref().map_or("", |origin| &origin.key);
            self.fingerprint = corrected(&self.fingerprint, &format!("{key} {}", crate::words::verdict(self.verdict)));
            return;
        }
        if let Some(origin) = self.origin.as_ref().filter(|_| !has_same_origin(self, known)) {
            self.fingerprint = corrected(&self.fingerprint, &origin.key);
        } else if let Some((own, _)) = self.violating_calls().zip(known.violating_calls()).filter(|(a, b)| a != b) {
            self.fingerprint = corrected(&self.fingerprint, &own);
        }
    }

    /// Tells apart the violations of a generated test that blame the same results: by their concurrent operations, and by
    /// whether the results are only not atomic.
    fn violating_calls(&self) -> Option<String> {
        let scenario = self.scenario.as_ref().filter(|own| own.violation.is_some())?;
        let concurrent = scenario.calls.iter().filter(|call| (1..=scenario.threads).contains(&call.part));
        let names = BTreeSet::from_iter(concurrent.filter_map(|call| call.call.split('(').next()));
        Some(format!("{} {}", scenario.only_not_atomic, Vec::from_iter(names).join(" ")))
    }

    /// Whether a race is in code that other bugs can share: a library, or a helper that gets its variable by pointer.
    pub fn is_in_shared_code(&self) -> bool {
        let mut sites = self.origin.iter().flat_map(|origin| &origin.sites);
        !self.accesses.is_empty()
            && (!self.accesses.iter().any(Access::is_direct) || sites.all(|site| site.variable.is_some()))
    }

    /// The variable or member of a race, as the user named it.
    pub(crate) fn member(&self) -> Option<&str> {
        origin::variable_path(self.object.as_ref()?).pop()
    }

    pub(crate) fn cause_or_id(&self) -> &str {
        if self.cause.is_empty() { &self.id } else { &self.cause }
    }
}

/// Equal for warnings of a scan that are printed together: those between two functions on one object.
fn similarity(finding: &Finding) -> Option<String> {
    if finding.kind != FindingKind::DataRace || finding.accesses.is_empty() {
        return None;
    }
    let in_header = |a: &Access| a.stack.first().is_some_and(|f| f.of_system());
    let header = finding.accesses.iter().any(in_header);
    let place = |a: &Access| match header {
        true => format!("{}:{}:{}", a.file, a.line, a.function),
        false => format!("{}:{}", a.file, a.function),
    };
    let mut places: Vec<String> = finding.accesses.iter().map(place).collect();
    places.sort();
    let object = finding.object.as_ref().filter(|_| !header).map(whole);
    Some(format!("{places:?} {object:?}"))
}

/// The object without the part of it that is accessed.
fn whole(object: &Object) -> String {
    let name = object.name.as_deref().unwrap_or_default();
    let variable = name.split(['.', '[']).next().unwrap_or_default();
    let allocated = object.allocated.iter().find(|f| f.line > 0 && !f.of_system());
    let from = allocated.map(|f| f.place()).unwrap_or_default();
    format!("{} {variable} {from}", object.kind)
}
