//! Decides which report entries have the same cause. Entries are joined only on evidence; in doubt they stay apart.
//!
//! Races are joined if they blame the same statement, if one function lacks the lock that their other sides hold, if one
//! function publishes an object to another, or if one function makes a multi-step update of an object. A race
//! joins the [channel](Channel) that its data passes through, and then does not count as lacking a lock. Two groups that
//! each lack a lock are never joined through a race between them. A failure joins the race at whose statement its schedule
//! is decided. Suspected entries join a group but never connect two. Cost: quadratic in proven entries, linear in others.

use super::origin::{StableLockName, blamed_statements, unlocked_and_locked, variable_path};
use super::same_family;
use crate::finding::{Access, Channel, Finding, Frame, Misuse, Origin, Site};
use crate::frame::{is_same_line, is_same_line_and_column, user_frame, user_frames};
use crate::scenario::{Scenario, Violation};
use deadheat_model::{AccessKind, FindingKind, HarmKind, MisuseKind, Verdict};
use std::collections::{BTreeSet, HashMap};

/// Identifies a function by the name of its source file and its own name, in that order.
type FileAndFunction = (String, String);

fn file_and_function(frame: &Frame) -> FileAndFunction {
    (frame.file_name().into(), frame.bare_function_name())
}

/// One access of a race.
struct RacingAccess {
    /// The frames of the access's stack that are in the user's code, innermost first; never empty.
    frames: Vec<Frame>,
    function: FileAndFunction,
    only_reads: bool,
}

impl RacingAccess {
    fn from_access(access: &Access) -> Option<RacingAccess> {
        let frames = access.user_frames();
        Some(RacingAccess {
            function: file_and_function(frames.first()?),
            only_reads: access.kind == AccessKind::Read,
            frames,
        })
    }
}

/// The evidence of a race in which only one access holds a lock.
struct MissingLock {
    locks: Vec<StableLockName>,
    /// The function that is blamed for the missing lock, followed by its callers.
    functions: Vec<FileAndFunction>,
    /// The function of the access that holds the lock.
    holder: FileAndFunction,
}

impl MissingLock {
    fn may_lack_same_lock(&self, other: &MissingLock) -> bool {
        self.locks
            .iter()
            .any(|a| other.locks.iter().any(|b| a.may_be_same_lock(b)))
    }
}

/// A proven data race, with the facts by which it is compared with other findings to see whether they have the same cause.
struct ProvenRace<'a> {
    index: usize,
    finding: &'a Finding,
    sides: [RacingAccess; 2],
    blamed: Vec<(Frame, &'a Site)>,
    missing: Option<MissingLock>,
    /// The name of the racing variable, followed by its members; empty for heap memory.
    path: Vec<&'a str>,
    allocation: Option<&'a Frame>,
}

impl<'a> ProvenRace<'a> {
    fn from_finding(index: usize, finding: &'a Finding, origin: &'a Origin) -> Option<ProvenRace<'a>> {
        let [first, second] = &finding.accesses[..] else {
            return None;
        };
        let frames = blamed_statements(finding).into_iter().map(|(_, frame)| frame);
        let blamed: Vec<(Frame, &Site)> = frames.zip(&origin.sites).collect();
        let missing = unlocked_and_locked(finding).and_then(|(unlocked, locked)| {
            let (frames, (start, _)) = (unlocked.user_frames(), blamed.first()?);
            Some(MissingLock {
                locks: locked.locks.iter().map(StableLockName::from_lock).collect(),
                functions: frames
                    .iter()
                    .skip_while(|frame| *frame != start)
                    .map(file_and_function)
                    .collect(),
                holder: RacingAccess::from_access(locked)?.function,
            })
        });
        let object = finding.object.as_ref();
        Some(ProvenRace {
            index,
            finding,
            sides: [RacingAccess::from_access(first)?, RacingAccess::from_access(second)?],
            blamed,
            missing,
            path: object.map(variable_path).unwrap_or_default(),
            allocation: object.and_then(|object| user_frame(&object.allocated)),
        })
    }

    /// Whether this race is the one on `channel`, the memory through which another race's data is passed. The line is compared too, since
    /// races in a library share their fingerprint with those of other callers.
    fn is_race_on_hand_off_memory(&self, channel: &Channel) -> bool {
        let is_there = |place| self.sides.iter().any(|side| is_same_line(&side.frames[0], place));
        channel
            .race
            .as_ref()
            .is_some_and(|race| same_family(race, &self.finding.fingerprint))
            && user_frame(&channel.stack).is_some_and(is_there)
    }

    fn is_on_different_variable(&self, other: &ProvenRace<'_>) -> bool {
        matches!((self.path.first(), other.path.first()), (Some(a), Some(b)) if a != b)
    }

    fn is_on_same_object(&self, other: &ProvenRace<'_>) -> bool {
        match (self.allocation, other.allocation) {
            (Some(a), Some(b)) => is_same_line_and_column(a, b),
            _ => !self.path.is_empty() && self.path.first() == other.path.first(),
        }
    }

    /// Whether both races blame the same statement. `helpers` are the statements that were seen with several variables.
    fn blames_same_statement(&self, other: &ProvenRace<'_>, helpers: &BTreeSet<&str>) -> bool {
        let has_other_member = matches!((self.path.last(), other.path.last()), (Some(a), Some(b)) if a != b);
        // A macro or a structure copy touches several members of one variable, in different pairs.
        let is_one_update =
            self.is_on_same_object(other) && !same_family(&self.finding.fingerprint, &other.finding.fingerprint);
        let is_shared = |(a, site): &(Frame, &Site), (b, other_site): &(Frame, &Site)| {
            let fits = site.variable == other_site.variable || !helpers.contains(site.key.as_str()) || is_one_update;
            // A statement that reads a whole structure does not connect the writers of different members.
            is_same_line_and_column(a, b)
                && fits
                && !(has_other_member && self.is_read_only_at(a) && other.is_read_only_at(a))
        };
        self.blamed.iter().any(|a| other.blamed.iter().any(|b| is_shared(a, b)))
    }

    fn is_read_only_at(&self, place: &Frame) -> bool {
        let mut there = self
            .sides
            .iter()
            .filter(|side| is_same_line_and_column(&side.frames[0], place));
        self.missing.is_none() && there.all(|side| side.only_reads)
    }

    /// Whether the other race is in the function that this one blames, or in a callee of it, and lacks the same lock. `holders` are the
    /// functions that were seen holding a lock: two unlocked accesses in one of them are two bugs.
    fn lacks_same_lock(&self, other: &ProvenRace<'_>, holders: &BTreeSet<&FileAndFunction>) -> bool {
        let (Some(own), Some(others)) = (&self.missing, &other.missing) else {
            return false;
        };
        let is_lockless = |blamed: &FileAndFunction| !holders.contains(blamed) && others.functions.contains(blamed);
        let is_same_function = own.functions.first() == others.functions.first();
        own.functions.first().is_some_and(is_lockless)
            && own.may_lack_same_lock(others)
            && (!self.is_on_different_variable(other) || is_same_function && own.holder == others.holder)
    }

    /// Whether both races blame the same statement for a missing lock. A helper function that is called from different places, and lacks
    /// different locks there, is no evidence of a common cause.
    fn lacks_lock_at_same_statement(&self, other: &ProvenRace<'_>, helpers: &BTreeSet<&str>) -> bool {
        let fits = |(own, others): (&MissingLock, &MissingLock)| {
            own.may_lack_same_lock(others) || own.functions.iter().take(2).eq(others.functions.iter().take(2))
        };
        self.missing.as_ref().zip(other.missing.as_ref()).is_some_and(fits)
            && self.blames_same_statement(other, helpers)
    }

    /// Whether both races involve the same statement that frees the same object.
    fn involves_same_free(&self, other: &ProvenRace<'_>) -> bool {
        matches!((self.freeing_frame(), other.freeing_frame()), (Some(a), Some(b)) if is_same_line_and_column(a, b))
            && self.is_on_same_object(other)
    }

    fn freeing_frame(&self) -> Option<&Frame> {
        let side = self
            .finding
            .accesses
            .iter()
            .position(|access| access.kind == AccessKind::Free)?;
        Some(&self.sides[side].frames[0])
    }

    /// Whether this race only seems to lack a lock. That is so if the other race has seen the blamed statement's data being published
    /// through some shared memory (a channel), and this race's locked access is in the function that reads that memory.
    fn is_missing_lock_due_to_hand_off(&self, other: &ProvenRace<'_>) -> bool {
        let (Some(missing), Some(channel)) = (&self.missing, &other.finding.channel) else {
            return false;
        };
        let is_published = |place: &Frame| {
            other
                .sides
                .iter()
                .any(|side| is_same_line_and_column(&side.frames[0], place))
        };
        user_frame(&channel.stack).is_some_and(|reader| file_and_function(reader) == missing.holder)
            && self.blamed.iter().any(|(place, _)| is_published(place))
    }

    /// Whether this race, which is not itself attributed to a missing lock, has on one of its stacks the statement that the race `guarded`
    /// blames for a missing lock.
    fn runs_statement_blamed_by(&self, guarded: &ProvenRace<'_>) -> bool {
        let frames = || self.sides.iter().flat_map(|side| &side.frames);
        let runs = |(place, site): &(Frame, &Site)| {
            let is_other = self
                .blamed
                .iter()
                .any(|(_, own)| own.key == site.key && own.has_other_variable(site));
            !is_other && frames().any(|frame| is_same_line_and_column(frame, place))
        };
        self.missing.is_none() && guarded.missing.is_some() && guarded.blamed.iter().any(runs)
    }

    /// Whether both accesses of this race are in the function that the race `guarded` blames for a missing lock, and not on another
    /// variable.
    fn is_in_function_blamed_by(&self, guarded: &ProvenRace<'_>, holders: &BTreeSet<&FileAndFunction>) -> bool {
        let blamed = guarded.missing.as_ref().and_then(|missing| missing.functions.first());
        blamed.is_some_and(|blamed| self.function_of_both_accesses() == Some(blamed) && !holders.contains(blamed))
            && self.missing.is_none()
            && !self.is_on_different_variable(guarded)
    }

    /// The function that contains both accesses, if they are in the same one.
    fn function_of_both_accesses(&self) -> Option<&FileAndFunction> {
        let [a, b] = &self.sides;
        (a.function == b.function).then_some(&a.function)
    }

    /// The writing and the reading function of a write-read race, if they differ and no missing lock is blamed.
    fn writing_and_reading_functions(&self) -> Option<(&FileAndFunction, &FileAndFunction)> {
        let reader = self.sides.iter().position(|side| side.only_reads)?;
        let pair = (&self.sides[1 - reader].function, &self.sides[reader].function);
        (self.function_of_both_accesses().is_none() && self.missing.is_none()).then_some(pair)
    }

    fn publishes_same_object(&self, other: &ProvenRace<'_>) -> bool {
        self.writing_and_reading_functions().is_some()
            && self.writing_and_reading_functions() == other.writing_and_reading_functions()
            && self.is_on_same_object(other)
    }

    /// Whether both races are steps of one update: this one is between two lines of a function, and the other is in that function and on
    /// the same structure.
    fn is_part_of_same_update(&self, other: &ProvenRace<'_>) -> bool {
        let is_structure = |race: &ProvenRace<'_>| race.path.len() != 1;
        self.function_of_both_accesses().is_some()
            && self.function_of_both_accesses() == other.function_of_both_accesses()
            && self.sides[0].frames[0].line != self.sides[1].frames[0].line
            && self.missing.is_none()
            && other.missing.is_none()
            && is_structure(self)
            && is_structure(other)
            && !self.is_on_different_variable(other)
    }

    /// Whether `misuse` is this race's own call on a synchronisation object, made before the object was initialised or after its lifetime
    /// ended. The misuse is then just the other order of the race.
    fn explains_lifetime_misuse(&self, misuse: &Misuse) -> bool {
        use MisuseKind::{UseAfterReturn, UseDestroyed, UseUninitialised};
        let mut sides = self.finding.accesses.iter().zip(&self.sides);
        matches!(misuse.kind, UseAfterReturn | UseDestroyed | UseUninitialised)
            && user_frame(&misuse.stack).is_some_and(|call| {
                sides.any(|(access, side)| access.sync_object && is_same_line_and_column(&side.frames[0], call))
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
    fn explains_use_after_free(&self, failure: &Finding) -> bool {
        let (Some(end), Some(block)) = (self.freeing_frame(), &failure.freed) else {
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
            .any(|frame| file_and_function(frame) == file_and_function(end))
            && users.any(|user| block.used.stack.iter().any(|frame| is_same_line(frame, user)))
    }

    /// Whether this race explains a generated test's wrong result. It does if both were found with the same sequence of calls (scenario),
    /// or if the order of the two racing statements decides the failure. One statement is no evidence, since a library's statements occur
    /// in most scenarios.
    fn explains_scenario_violation(&self, failure: &Finding, scenario: &Scenario) -> bool {
        let own = self.finding.scenario.as_ref();
        let swapped = failure.swapped_stacks();
        let is_swapped = |side: &RacingAccess| {
            swapped
                .iter()
                .filter_map(|stack| user_frame(stack))
                .any(|at| is_same_line(at, &side.frames[0]))
        };
        own.is_some_and(|own| (&own.source, &own.text) == (&scenario.source, &scenario.text))
            || self.sides.iter().all(is_swapped)
    }

    fn explains_failure(&self, failure: &Finding) -> bool {
        if self.shares_weak_ordering(failure) || self.explains_use_after_free(failure) {
            return true;
        }
        if let Some(scenario) = failure
            .scenario
            .as_ref()
            .filter(|own| own.violation.is_some() && failure.freed.is_none())
        {
            return self.explains_scenario_violation(failure, scenario);
        }
        let is_racing = |frame: &Frame, same: fn(&Frame, &Frame) -> bool| {
            self.sides.iter().any(|side| same(&side.frames[0], frame))
        };
        // A function that lacks a mutex also signals without it, so a wake-up can be lost.
        let lockless = self.missing.as_ref().and_then(|missing| missing.functions.first());
        let is_cycle = failure.kind == FindingKind::Deadlock;
        let is_lockless =
            |frame: &Frame| !failure.threads.is_empty() && !is_cycle && lockless == Some(&file_and_function(frame));
        let swapped = failure.swapped_stacks();
        if swapped
            .iter()
            .filter_map(|stack| user_frame(stack))
            .any(|frame| is_racing(frame, is_same_line_and_column) || is_lockless(frame))
        {
            return true;
        }
        if let Some(misuse) = &failure.misuse {
            return self.explains_lifetime_misuse(misuse);
        }
        // Another schedule decides an atomicity violation, even if its check reads a racy variable.
        if failure.frame_where_preempted_thread_resumes().is_some() {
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
                .any(|frame| is_racing(frame, is_same_line_and_column))
    }
}

pub(super) fn explains(race: &Finding, failure: &Finding) -> bool {
    ProvenRace::from_finding(0, race, &Origin::default()).is_some_and(|race| race.explains_failure(failure))
}

/// Whether a crash is at the statement at which a use of a freed block has ended another run.
fn is_crash_at_use_after_free(crash: &Finding, freed_use: &Finding) -> bool {
    let [end, other_end] = [crash, freed_use].map(|entry| user_frame(&entry.ended_at.as_ref()?.stack));
    let used = freed_use.freed.as_ref().and_then(|block| user_frame(&block.used.stack));
    crash.freed.is_none()
        && crash.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Signal)
        && [end, other_end]
            .iter()
            .all(|end| end.zip(used).is_some_and(|(a, b)| is_same_line_and_column(a, b)))
}

/// Whether two wrong results of one generated test have the same cause: the order of the same two lines decides both, or a preemption
/// between the same two steps of one call.
fn is_same_scenario_violation(a: &Finding, b: &Finding) -> bool {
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
fn are_distinct_violations(a: &Finding, b: &Finding) -> bool {
    let [Some((is_minor, place)), Some((is_other_minor, other_place))] = [a, b].map(|entry| {
        let scenario = entry
            .scenario
            .as_ref()
            .filter(|own| own.violation == Some(Violation::NotLinearizable))?;
        let swap = entry.story.as_ref().and_then(|story| story.swap.as_ref());
        Some((
            scenario.only_not_atomic,
            swap.and_then(|swap| user_frame(&swap.second_stack))
                .map(file_and_function),
        ))
    }) else {
        return false;
    };
    is_minor != is_other_minor || place.zip(other_place).is_some_and(|(a, b)| a != b)
}

/// A union-find structure over the findings of a report. A set can be anchored, which marks it as having a distinct cause of its own. Two
/// anchored sets cannot be joined.
struct FindingUnionFind {
    parent: Vec<usize>,
    is_anchored: Vec<bool>,
}

impl FindingUnionFind {
    fn find_root(&mut self, mut entry: usize) -> usize {
        while self.parent[entry] != entry {
            self.parent[entry] = self.parent[self.parent[entry]];
            entry = self.parent[entry];
        }
        entry
    }

    fn join_unless_distinct_causes(&mut self, a: usize, b: usize) {
        let (a, b) = (self.find_root(a), self.find_root(b));
        if !(self.is_anchored[a] && self.is_anchored[b]) {
            self.parent[a] = b;
            self.is_anchored[b] |= self.is_anchored[a];
        }
    }

    fn mark_as_distinct_cause(&mut self, entry: usize) {
        let root = self.find_root(entry);
        self.is_anchored[root] = true;
    }

    fn join_linked_races(
        &mut self,
        races: &[ProvenRace<'_>],
        are_linked: impl Fn(&ProvenRace<'_>, &ProvenRace<'_>) -> bool,
    ) {
        for a in races {
            for b in races {
                if self.find_root(a.index) != self.find_root(b.index) && are_linked(a, b) {
                    self.join_unless_distinct_causes(a.index, b.index);
                }
            }
        }
    }
}

/// Groups the entries by cause. Returns, for each entry, the index of its group's representative. The grouping does not depend on the order
/// of the entries.
pub(super) fn groups(entries: &[(&Finding, &Origin)]) -> Vec<usize> {
    let mut sets = FindingUnionFind {
        parent: (0..entries.len()).collect(),
        is_anchored: vec![false; entries.len()],
    };
    let mut order: Vec<usize> = (0..entries.len()).collect();
    order.sort_by_key(|&index| (&entries[index].1.key, &entries[index].0.fingerprint));
    let (proven, suspected): (Vec<usize>, Vec<usize>) = order
        .iter()
        .partition(|&&index| entries[index].0.verdict > Verdict::Suspected);
    let mut races: Vec<ProvenRace<'_>> = proven
        .iter()
        .filter_map(|&index| ProvenRace::from_finding(index, entries[index].0, entries[index].1))
        .collect();
    join_races_by_publication(&mut races, &mut sets);
    join_races_with_same_cause(&races, &mut sets);
    let failures: Vec<usize> = proven
        .iter()
        .copied()
        .filter(|&index| entries[index].0.accesses.is_empty())
        .collect();
    for &index in &failures {
        let (failure, origin) = entries[index];
        if let Some(race) = races.iter().find(|race| race.explains_failure(failure)) {
            sets.join_unless_distinct_causes(index, race.index);
        }
        // An entry without a trace could belong to either of two that have one.
        if !origin.sites.is_empty() {
            sets.mark_as_distinct_cause(index);
        }
    }
    // The results of one generated test that are only not atomic are one finding.
    let test_of = |index: usize| {
        let entry = entries[index].0;
        let scenario = entry.scenario.as_ref().filter(|own| own.only_not_atomic)?;
        scenario
            .source
            .as_ref()
            .filter(|_| !races.iter().any(|race| race.explains_failure(entry)))
    };
    for &index in failures.iter().filter(|index| test_of(**index).is_some()) {
        let first = failures.iter().find(|other| test_of(**other) == test_of(index));
        sets.join_unless_distinct_causes(index, *first.unwrap_or(&index));
    }
    // Other operations can run into the same two statements of a library.
    for &index in &failures {
        let first = failures
            .iter()
            .find(|other| is_same_scenario_violation(entries[**other].0, entries[index].0));
        if let Some(&first) = first.filter(|first| **first != index) {
            sets.join_unless_distinct_causes(index, first);
        }
    }
    let is_timing = |index: usize| entries[index].0.verdict == Verdict::Timing;
    for &a in &failures {
        let is_same = |b: &&usize| {
            let ((one, origin), (other, others)) = (entries[a], entries[**b]);
            is_timing(a) == is_timing(**b)
                && !are_distinct_violations(one, other)
                && (origin.is_same_failure(others) || is_crash_at_use_after_free(one, other))
        };
        for &b in failures.iter().filter(is_same) {
            let (root_a, root_b) = (sets.find_root(a), sets.find_root(b));
            let has_race =
                |sets: &mut FindingUnionFind, root| races.iter().any(|race| sets.find_root(race.index) == root);
            if root_a != root_b && !has_race(&mut sets, root_a) {
                sets.is_anchored[root_a] &= entries[a].1.sites.is_empty() || entries[b].1.sites.is_empty();
                sets.join_unless_distinct_causes(a, b);
            }
        }
    }
    let mut by_key: HashMap<String, usize> = HashMap::new();
    for &index in proven.iter().chain(&suspected) {
        let (finding, origin) = entries[index];
        let sites = origin.sites.iter().filter(|_| !finding.accesses.is_empty());
        let keys: Vec<String> = sites
            .map(Site::hash_of_site_and_variable)
            .chain([origin.key.clone()])
            .collect();
        if let Some(&known) = keys
            .iter()
            .find_map(|key| by_key.get(key))
            .filter(|_| finding.verdict == Verdict::Suspected)
        {
            sets.join_unless_distinct_causes(index, known);
            continue;
        }
        for key in keys {
            by_key.entry(key).or_insert(index);
        }
    }
    (0..entries.len()).map(|index| sets.find_root(index)).collect()
}

fn join_races_by_publication(races: &mut [ProvenRace<'_>], sets: &mut FindingUnionFind) {
    let mut atomic: HashMap<String, usize> = HashMap::new();
    let mut published = Vec::new();
    for at in 0..races.len() {
        let Some(channel) = &races[at].finding.channel else {
            continue;
        };
        let other = match channel.race {
            Some(_) => races
                .iter()
                .find(|race| race.is_race_on_hand_off_memory(channel))
                .map(|race| race.index),
            None => Some(*atomic.entry(channel.key()).or_insert(races[at].index)),
        };
        if let Some(other) = other {
            sets.join_unless_distinct_causes(races[at].index, other);
            races[at].missing = None;
            published.push(at);
        }
    }
    // A race has no channel of its own if a lock happened to order the channel in the run that showed it.
    for at in 0..races.len() {
        let is_channel = published.iter().any(|&other| {
            let channel = races[other].finding.channel.as_ref();
            channel.is_some_and(|channel| races[at].is_race_on_hand_off_memory(channel))
        });
        let source = published
            .iter()
            .find(|&&other| races[at].is_missing_lock_due_to_hand_off(&races[other]));
        if let Some(&other) = source.filter(|_| !is_channel) {
            sets.join_unless_distinct_causes(races[at].index, races[other].index);
            races[at].missing = None;
        }
    }
}

fn join_races_with_same_cause(races: &[ProvenRace<'_>], sets: &mut FindingUnionFind) {
    let holders: BTreeSet<&FileAndFunction> = races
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
    sets.join_linked_races(races, |a, b| {
        a.lacks_lock_at_same_statement(b, &helpers) || a.lacks_same_lock(b, &holders)
    });
    races
        .iter()
        .filter(|race| race.missing.is_some())
        .for_each(|race| sets.mark_as_distinct_cause(race.index));
    sets.join_linked_races(races, |a, b| {
        a.runs_statement_blamed_by(b) && b.freeing_frame().is_none()
    });
    sets.join_linked_races(races, |a, b| {
        a.blames_same_statement(b, &helpers)
            || a.is_in_function_blamed_by(b, &holders)
            || a.publishes_same_object(b)
            || a.is_part_of_same_update(b)
            || a.involves_same_free(b)
    });
    races.iter().for_each(|race| sets.mark_as_distinct_cause(race.index));
}
