//! Decides which report entries have the same cause. Entries are joined only on evidence; in doubt they stay apart.
//!
//! Races are joined if they blame the same statement, if one function lacks the lock that their other sides hold, if one
//! function publishes an object to another, or if one function makes a multi-step update of an object. A race
//! joins the [channel](Channel) that its data passes through, and then does not count as lacking a lock. Two groups that
//! each lack a lock are never joined through a race between them. A failure joins the race at whose statement its schedule
//! is decided. Suspected entries join a group but never connect two. Cost: quadratic in proven entries, linear in others.

use super::origin::{LockName, blamed, unlocked_and_locked, variable_path};
use super::same_family;
use crate::finding::{Access, Channel, Finding, Frame, Misuse, Origin, Site};
use crate::frame::{is_same_line, is_same_place, user_frame, user_frames};
use crate::scenario::{Scenario, Violation};
use deadheat_model::{AccessKind, FindingKind, HarmKind, MisuseKind, Verdict};
use std::collections::{BTreeSet, HashMap};

/// A function, with the name of its file.
type Function = (String, String);

fn function(frame: &Frame) -> Function {
    (frame.file_name().into(), frame.bare_function())
}

/// One access of a race.
struct Side {
    /// The user's frames, innermost first; never empty.
    frames: Vec<Frame>,
    function: Function,
    only_reads: bool,
}

impl Side {
    fn of(access: &Access) -> Option<Side> {
        let frames = access.user_frames();
        Some(Side {
            function: function(frames.first()?),
            only_reads: access.kind == AccessKind::Read,
            frames,
        })
    }
}

/// The evidence of a race in which only one access holds a lock.
struct MissingLock {
    locks: Vec<LockName>,
    /// The function that is blamed for the missing lock, followed by its callers.
    functions: Vec<Function>,
    /// The function of the access that holds the lock.
    holder: Function,
}

impl MissingLock {
    fn may_be_same_lock(&self, other: &MissingLock) -> bool {
        self.locks.iter().any(|a| other.locks.iter().any(|b| a.may_be(b)))
    }
}

/// A proven race.
struct Race<'a> {
    index: usize,
    finding: &'a Finding,
    sides: [Side; 2],
    blamed: Vec<(Frame, &'a Site)>,
    missing: Option<MissingLock>,
    /// The name of the racing variable, followed by its members; empty for heap memory.
    path: Vec<&'a str>,
    allocation: Option<&'a Frame>,
}

impl<'a> Race<'a> {
    fn of(index: usize, finding: &'a Finding, origin: &'a Origin) -> Option<Race<'a>> {
        let [first, second] = &finding.accesses[..] else {
            return None;
        };
        let frames = blamed(finding).into_iter().map(|(_, frame)| frame);
        let blamed: Vec<(Frame, &Site)> = frames.zip(&origin.sites).collect();
        let missing = unlocked_and_locked(finding).and_then(|(unlocked, locked)| {
            let (frames, (start, _)) = (unlocked.user_frames(), blamed.first()?);
            Some(MissingLock {
                locks: locked.locks.iter().map(LockName::of).collect(),
                functions: frames
                    .iter()
                    .skip_while(|frame| *frame != start)
                    .map(function)
                    .collect(),
                holder: Side::of(locked)?.function,
            })
        });
        let object = finding.object.as_ref();
        Some(Race {
            index,
            finding,
            sides: [Side::of(first)?, Side::of(second)?],
            blamed,
            missing,
            path: object.map(variable_path).unwrap_or_default(),
            allocation: object.and_then(|object| user_frame(&object.allocated)),
        })
    }

    /// Whether this race is the one on `channel`, the memory through which another race's data is passed. The line is compared too, since
    /// races in a library share their fingerprint with those of other callers.
    fn is(&self, channel: &Channel) -> bool {
        let is_there = |place| self.sides.iter().any(|side| is_same_line(&side.frames[0], place));
        channel
            .race
            .as_ref()
            .is_some_and(|race| same_family(race, &self.finding.fingerprint))
            && user_frame(&channel.stack).is_some_and(is_there)
    }

    fn has_other_root(&self, other: &Race<'_>) -> bool {
        matches!((self.path.first(), other.path.first()), (Some(a), Some(b)) if a != b)
    }

    fn has_same_object(&self, other: &Race<'_>) -> bool {
        match (self.allocation, other.allocation) {
            (Some(a), Some(b)) => is_same_place(a, b),
            _ => !self.path.is_empty() && self.path.first() == other.path.first(),
        }
    }

    /// Whether both races blame the same statement. `helpers` are the statements that were seen with several variables.
    fn blames_same_statement(&self, other: &Race<'_>, helpers: &BTreeSet<&str>) -> bool {
        let has_other_member = matches!((self.path.last(), other.path.last()), (Some(a), Some(b)) if a != b);
        // A macro or a structure copy touches several members of one variable, in different pairs.
        let is_one_update =
            self.has_same_object(other) && !same_family(&self.finding.fingerprint, &other.finding.fingerprint);
        let is_shared = |(a, site): &(Frame, &Site), (b, other_site): &(Frame, &Site)| {
            let fits = site.variable == other_site.variable || !helpers.contains(site.key.as_str()) || is_one_update;
            // A statement that reads a whole structure does not connect the writers of different members.
            is_same_place(a, b) && fits && !(has_other_member && self.only_reads_at(a) && other.only_reads_at(a))
        };
        self.blamed.iter().any(|a| other.blamed.iter().any(|b| is_shared(a, b)))
    }

    fn only_reads_at(&self, place: &Frame) -> bool {
        let mut there = self.sides.iter().filter(|side| is_same_place(&side.frames[0], place));
        self.missing.is_none() && there.all(|side| side.only_reads)
    }

    /// Whether the other race is in the function that this one blames, or in a callee of it, and lacks the same lock. `holders` are the
    /// functions that were seen holding a lock: two unlocked accesses in one of them are two bugs.
    fn lacks_same_lock(&self, other: &Race<'_>, holders: &BTreeSet<&Function>) -> bool {
        let (Some(own), Some(others)) = (&self.missing, &other.missing) else {
            return false;
        };
        let is_lockless = |blamed: &Function| !holders.contains(blamed) && others.functions.contains(blamed);
        let is_same_function = own.functions.first() == others.functions.first();
        own.functions.first().is_some_and(is_lockless)
            && own.may_be_same_lock(others)
            && (!self.has_other_root(other) || is_same_function && own.holder == others.holder)
    }

    /// Whether both races blame the same statement for a missing lock. A helper function that is called from different places, and lacks
    /// different locks there, is no evidence of a common cause.
    fn lacks_lock_at_same_statement(&self, other: &Race<'_>, helpers: &BTreeSet<&str>) -> bool {
        let fits = |(own, others): (&MissingLock, &MissingLock)| {
            own.may_be_same_lock(others) || own.functions.iter().take(2).eq(others.functions.iter().take(2))
        };
        self.missing.as_ref().zip(other.missing.as_ref()).is_some_and(fits)
            && self.blames_same_statement(other, helpers)
    }

    /// Whether both races involve the same statement that frees the same object.
    fn ends_same_lifetime(&self, other: &Race<'_>) -> bool {
        matches!((self.end_of_lifetime(), other.end_of_lifetime()), (Some(a), Some(b)) if is_same_place(a, b))
            && self.has_same_object(other)
    }

    fn end_of_lifetime(&self) -> Option<&Frame> {
        let side = self
            .finding
            .accesses
            .iter()
            .position(|access| access.kind == AccessKind::Free)?;
        Some(&self.sides[side].frames[0])
    }

    /// Whether this race only seems to lack a lock: the other race has seen the data of the blamed statement pass through a
    /// channel, and the locked side is in the function that reads that channel.
    fn blames_data_of_channel(&self, other: &Race<'_>) -> bool {
        let (Some(missing), Some(channel)) = (&self.missing, &other.finding.channel) else {
            return false;
        };
        let is_published = |place: &Frame| other.sides.iter().any(|side| is_same_place(&side.frames[0], place));
        user_frame(&channel.stack).is_some_and(|reader| function(reader) == missing.holder)
            && self.blamed.iter().any(|(place, _)| is_published(place))
    }

    /// Whether this race has no access that alone holds a lock, and runs the statement that the race `guarded` blames for a missing lock.
    fn involves(&self, guarded: &Race<'_>) -> bool {
        let frames = || self.sides.iter().flat_map(|side| &side.frames);
        let runs = |(place, site): &(Frame, &Site)| {
            let is_other = self
                .blamed
                .iter()
                .any(|(_, own)| own.key == site.key && own.has_other_variable(site));
            !is_other && frames().any(|frame| is_same_place(frame, place))
        };
        self.missing.is_none() && guarded.missing.is_some() && guarded.blamed.iter().any(runs)
    }

    /// Whether both accesses of this race are in the function that the race `guarded` blames for a missing lock, and not on another
    /// variable.
    fn is_inside(&self, guarded: &Race<'_>, holders: &BTreeSet<&Function>) -> bool {
        let blamed = guarded.missing.as_ref().and_then(|missing| missing.functions.first());
        blamed.is_some_and(|blamed| self.function() == Some(blamed) && !holders.contains(blamed))
            && self.missing.is_none()
            && !self.has_other_root(guarded)
    }

    /// The function that contains both accesses, if they are in the same one.
    fn function(&self) -> Option<&Function> {
        let [a, b] = &self.sides;
        (a.function == b.function).then_some(&a.function)
    }

    /// The writing and the reading function of a write-read race, if they differ and no missing lock is blamed.
    fn publication(&self) -> Option<(&Function, &Function)> {
        let reader = self.sides.iter().position(|side| side.only_reads)?;
        let pair = (&self.sides[1 - reader].function, &self.sides[reader].function);
        (self.function().is_none() && self.missing.is_none()).then_some(pair)
    }

    fn publishes_same_object(&self, other: &Race<'_>) -> bool {
        self.publication().is_some() && self.publication() == other.publication() && self.has_same_object(other)
    }

    /// Whether both races are steps of one update: this one is between two lines of a function, and the other is in that function and on
    /// the same structure.
    fn is_step_of_update(&self, other: &Race<'_>) -> bool {
        let is_structure = |race: &Race<'_>| race.path.len() != 1;
        self.function().is_some()
            && self.function() == other.function()
            && self.sides[0].frames[0].line != self.sides[1].frames[0].line
            && self.missing.is_none()
            && other.missing.is_none()
            && is_structure(self)
            && is_structure(other)
            && !self.has_other_root(other)
    }

    /// Whether the misuse is this race's call on an object, made outside the object's lifetime.
    fn is_other_order_of(&self, misuse: &Misuse) -> bool {
        use MisuseKind::{UseAfterReturn, UseDestroyed, UseUninitialised};
        let mut sides = self.finding.accesses.iter().zip(&self.sides);
        matches!(misuse.kind, UseAfterReturn | UseDestroyed | UseUninitialised)
            && user_frame(&misuse.stack).is_some_and(|call| {
                sides.any(|(access, side)| access.sync_object && is_same_place(&side.frames[0], call))
            })
    }

    /// Whether a stronger memory ordering would prevent the failure, at the atomic operation through which this race's data is passed.
    fn shares_weak_ordering(&self, failure: &Finding) -> bool {
        let Some(channel) = self.finding.channel.as_ref().filter(|channel| channel.race.is_none()) else {
            return false;
        };
        let mut changes = failure.weak_memory.iter().flat_map(|weak| &weak.strengthening);
        changes.any(|change| {
            Channel {
                atomics: None,
                race: None,
                stack: change.operation.stack.clone(),
            }
            .key()
                == channel.key()
        })
    }

    /// Whether the statement that races with a `free` also uses another block after the same function has freed it.
    fn outlives_same_teardown(&self, failure: &Finding) -> bool {
        let (Some(end), Some(block)) = (self.end_of_lifetime(), &failure.freed) else {
            return false;
        };
        let mut users = self
            .sides
            .iter()
            .map(|side| &side.frames[0])
            .filter(|frame| *frame != end);
        let freeing = block.freed.iter().flat_map(|place| &place.stack);
        // A function that starts a thread or a test is in most stacks, so only the `free` and its caller count.
        freeing
            .filter(|frame| !frame.of_system())
            .take(2)
            .any(|frame| function(frame) == function(end))
            && users.any(|user| block.used.stack.iter().any(|frame| is_same_line(frame, user)))
    }

    /// Whether this race explains a generated test's violation: both have the same scenario, or both racing statements decide the failure.
    /// One statement is no evidence, since a library's statements occur in most scenarios.
    fn explains_violation(&self, failure: &Finding, scenario: &Scenario) -> bool {
        let own = self.finding.scenario.as_ref();
        let swapped = failure.swapped_stacks();
        let is_swapped = |side: &Side| {
            swapped
                .iter()
                .filter_map(|stack| user_frame(stack))
                .any(|at| is_same_line(at, &side.frames[0]))
        };
        own.is_some_and(|own| (&own.source, &own.text) == (&scenario.source, &scenario.text))
            || self.sides.iter().all(is_swapped)
    }

    fn explains(&self, failure: &Finding) -> bool {
        if self.shares_weak_ordering(failure) || self.outlives_same_teardown(failure) {
            return true;
        }
        if let Some(scenario) = failure
            .scenario
            .as_ref()
            .filter(|own| own.violation.is_some() && failure.freed.is_none())
        {
            return self.explains_violation(failure, scenario);
        }
        let is_racing = |frame: &Frame, same: fn(&Frame, &Frame) -> bool| {
            self.sides.iter().any(|side| same(&side.frames[0], frame))
        };
        // A function that lacks a mutex also signals without it, so a wake-up can be lost.
        let lockless = self.missing.as_ref().and_then(|missing| missing.functions.first());
        let is_cycle = failure.kind == FindingKind::Deadlock;
        let is_lockless =
            |frame: &Frame| !failure.threads.is_empty() && !is_cycle && lockless == Some(&function(frame));
        let swapped = failure.swapped_stacks();
        if swapped
            .iter()
            .filter_map(|stack| user_frame(stack))
            .any(|frame| is_racing(frame, is_same_place) || is_lockless(frame))
        {
            return true;
        }
        if let Some(misuse) = &failure.misuse {
            return self.is_other_order_of(misuse);
        }
        // Another schedule decides an atomicity violation, even if its check reads a racy variable.
        if failure.atomicity_gap().is_some() {
            return false;
        }
        let freed = failure
            .freed
            .iter()
            .flat_map(|block| block.freed.iter().chain([&block.used]));
        let mut ends = freed
            .chain(&failure.ended_at)
            .filter_map(|place| user_frame(&place.stack));
        let events = failure
            .story
            .iter()
            .filter(|_| swapped.is_empty())
            .flat_map(|story| &story.events);
        ends.any(|frame| is_racing(frame, is_same_line))
            || events
                .filter_map(|event| event.at.as_ref())
                .any(|frame| is_racing(frame, is_same_place))
    }
}

pub(super) fn explains(race: &Finding, failure: &Finding) -> bool {
    Race::of(0, race, &Origin::default()).is_some_and(|race| race.explains(failure))
}

/// Whether a crash is at the statement at which a use of a freed block has ended another run.
fn is_fault_of(crash: &Finding, freed_use: &Finding) -> bool {
    let [end, other_end] = [crash, freed_use].map(|entry| user_frame(&entry.ended_at.as_ref()?.stack));
    let used = freed_use.freed.as_ref().and_then(|block| user_frame(&block.used.stack));
    crash.freed.is_none()
        && crash.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Signal)
        && [end, other_end]
            .iter()
            .all(|end| end.zip(used).is_some_and(|(a, b)| is_same_place(a, b)))
}

/// Whether two violations of one generated test are decided by the order of the same two lines, or in the same window of one call.
fn is_same_violation(a: &Finding, b: &Finding) -> bool {
    let [Some((test, own)), Some((other_test, other))] = [a, b].map(|entry| {
        let scenario = entry
            .scenario
            .as_ref()
            .filter(|own| own.violation.is_some() && !own.only_not_atomic)?;
        Some((scenario.source.as_ref()?, entry.story.as_ref()?.swap.as_ref()?))
    }) else {
        return false;
    };
    // The caller tells apart the uses of one lock or other helper.
    let is_same = |a: &[Frame], b: &[Frame]| {
        let (a, b) = (user_frames(a), user_frames(b));
        !a.is_empty() && !b.is_empty() && a.iter().zip(b).take(2).all(|(a, b)| is_same_line(a, b))
    };
    test == other_test
        && is_same(&own.second_stack, &other.second_stack)
        && (is_same(&own.first_stack, &other.first_stack) || is_same(&own.previous_stack, &other.previous_stack))
}

/// Whether two entries with wrong results are different bugs, even if they blame the same results: only one of them is the milder kind that
/// merely lacks atomicity, or they need a preemption in different functions.
fn are_other_violations(a: &Finding, b: &Finding) -> bool {
    let [Some((is_minor, place)), Some((is_other_minor, other_place))] = [a, b].map(|entry| {
        let scenario = entry
            .scenario
            .as_ref()
            .filter(|own| own.violation == Some(Violation::NotLinearizable))?;
        let swap = entry.story.as_ref().and_then(|story| story.swap.as_ref());
        Some((
            scenario.only_not_atomic,
            swap.and_then(|swap| user_frame(&swap.second_stack)).map(function),
        ))
    }) else {
        return false;
    };
    is_minor != is_other_minor || place.zip(other_place).is_some_and(|(a, b)| a != b)
}

/// A union-find structure over report entries. Two sets that are both marked as anchored cannot be joined.
struct Sets {
    parent: Vec<usize>,
    is_anchored: Vec<bool>,
}

impl Sets {
    fn root(&mut self, mut entry: usize) -> usize {
        while self.parent[entry] != entry {
            self.parent[entry] = self.parent[self.parent[entry]];
            entry = self.parent[entry];
        }
        entry
    }

    fn join(&mut self, a: usize, b: usize) {
        let (a, b) = (self.root(a), self.root(b));
        if !(self.is_anchored[a] && self.is_anchored[b]) {
            self.parent[a] = b;
            self.is_anchored[b] |= self.is_anchored[a];
        }
    }

    fn anchor(&mut self, entry: usize) {
        let root = self.root(entry);
        self.is_anchored[root] = true;
    }

    fn join_races(&mut self, races: &[Race<'_>], are_linked: impl Fn(&Race<'_>, &Race<'_>) -> bool) {
        for a in races {
            for b in races {
                if self.root(a.index) != self.root(b.index) && are_linked(a, b) {
                    self.join(a.index, b.index);
                }
            }
        }
    }
}

/// Groups the entries by cause. Returns, for each entry, the index of its group's representative. The grouping does not depend on the order
/// of the entries.
pub(super) fn groups(entries: &[(&Finding, &Origin)]) -> Vec<usize> {
    let mut sets = Sets {
        parent: (0..entries.len()).collect(),
        is_anchored: vec![false; entries.len()],
    };
    let mut order: Vec<usize> = (0..entries.len()).collect();
    order.sort_by_key(|&index| (&entries[index].1.key, &entries[index].0.fingerprint));
    let (proven, suspected): (Vec<usize>, Vec<usize>) = order
        .iter()
        .partition(|&&index| entries[index].0.verdict > Verdict::Suspected);
    let mut races: Vec<Race<'_>> = proven
        .iter()
        .filter_map(|&index| Race::of(index, entries[index].0, entries[index].1))
        .collect();
    link_channels(&mut races, &mut sets);
    link_races(&races, &mut sets);
    let failures: Vec<usize> = proven
        .iter()
        .copied()
        .filter(|&index| entries[index].0.accesses.is_empty())
        .collect();
    for &index in &failures {
        let (failure, origin) = entries[index];
        if let Some(race) = races.iter().find(|race| race.explains(failure)) {
            sets.join(index, race.index);
        }
        // An entry without a trace could belong to either of two that have one.
        if !origin.sites.is_empty() {
            sets.anchor(index);
        }
    }
    // The results of one generated test that are only not atomic are one finding.
    let test_of = |index: usize| {
        let entry = entries[index].0;
        let scenario = entry.scenario.as_ref().filter(|own| own.only_not_atomic)?;
        scenario
            .source
            .as_ref()
            .filter(|_| !races.iter().any(|race| race.explains(entry)))
    };
    for &index in failures.iter().filter(|index| test_of(**index).is_some()) {
        let first = failures.iter().find(|other| test_of(**other) == test_of(index));
        sets.join(index, *first.unwrap_or(&index));
    }
    // Other operations can run into the same two statements of a library.
    for &index in &failures {
        let first = failures
            .iter()
            .find(|other| is_same_violation(entries[**other].0, entries[index].0));
        if let Some(&first) = first.filter(|first| **first != index) {
            sets.join(index, first);
        }
    }
    let is_timing = |index: usize| entries[index].0.verdict == Verdict::Timing;
    for &a in &failures {
        let is_same = |b: &&usize| {
            let ((one, origin), (other, others)) = (entries[a], entries[**b]);
            is_timing(a) == is_timing(**b)
                && !are_other_violations(one, other)
                && (origin.is_same_failure(others) || is_fault_of(one, other))
        };
        for &b in failures.iter().filter(is_same) {
            let (root_a, root_b) = (sets.root(a), sets.root(b));
            let has_race = |sets: &mut Sets, root| races.iter().any(|race| sets.root(race.index) == root);
            if root_a != root_b && !has_race(&mut sets, root_a) {
                sets.is_anchored[root_a] &= entries[a].1.sites.is_empty() || entries[b].1.sites.is_empty();
                sets.join(a, b);
            }
        }
    }
    let mut by_key: HashMap<String, usize> = HashMap::new();
    for &index in proven.iter().chain(&suspected) {
        let (finding, origin) = entries[index];
        let sites = origin.sites.iter().filter(|_| !finding.accesses.is_empty());
        let keys: Vec<String> = sites.map(Site::hash).chain([origin.key.clone()]).collect();
        if let Some(&known) = keys
            .iter()
            .find_map(|key| by_key.get(key))
            .filter(|_| finding.verdict == Verdict::Suspected)
        {
            sets.join(index, known);
            continue;
        }
        for key in keys {
            by_key.entry(key).or_insert(index);
        }
    }
    (0..entries.len()).map(|index| sets.root(index)).collect()
}

fn link_channels(races: &mut [Race<'_>], sets: &mut Sets) {
    let mut atomic: HashMap<String, usize> = HashMap::new();
    let mut published = Vec::new();
    for at in 0..races.len() {
        let Some(channel) = &races[at].finding.channel else {
            continue;
        };
        let other = match channel.race {
            Some(_) => races.iter().find(|race| race.is(channel)).map(|race| race.index),
            None => Some(*atomic.entry(channel.key()).or_insert(races[at].index)),
        };
        if let Some(other) = other {
            sets.join(races[at].index, other);
            races[at].missing = None;
            published.push(at);
        }
    }
    // A race has no channel of its own if a lock happened to order the channel in the run that showed it.
    for at in 0..races.len() {
        let is_channel = published.iter().any(|&other| {
            let channel = races[other].finding.channel.as_ref();
            channel.is_some_and(|channel| races[at].is(channel))
        });
        let source = published
            .iter()
            .find(|&&other| races[at].blames_data_of_channel(&races[other]));
        if let Some(&other) = source.filter(|_| !is_channel) {
            sets.join(races[at].index, races[other].index);
            races[at].missing = None;
        }
    }
}

fn link_races(races: &[Race<'_>], sets: &mut Sets) {
    let holders: BTreeSet<&Function> = races
        .iter()
        .filter_map(|race| Some(&race.missing.as_ref()?.holder))
        .collect();
    let sites = races.iter().flat_map(|race| &race.blamed).map(|(_, site)| *site);
    let named: Vec<&Site> = sites
        .filter(|site| site.variable.is_some())
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect();
    let helpers: BTreeSet<&str> = named
        .windows(2)
        .filter(|two| two[0].key == two[1].key)
        .map(|two| two[0].key.as_str())
        .collect();
    sets.join_races(races, |a, b| {
        a.lacks_lock_at_same_statement(b, &helpers) || a.lacks_same_lock(b, &holders)
    });
    races
        .iter()
        .filter(|race| race.missing.is_some())
        .for_each(|race| sets.anchor(race.index));
    sets.join_races(races, |a, b| a.involves(b) && b.end_of_lifetime().is_none());
    sets.join_races(races, |a, b| {
        a.blames_same_statement(b, &helpers)
            || a.is_inside(b, &holders)
            || a.publishes_same_object(b)
            || a.is_step_of_update(b)
            || a.ends_same_lifetime(b)
    });
    races.iter().for_each(|race| sets.anchor(race.index));
}
