//! The static analysis of what was read, and its warnings in the words of the report.
//!
//! All of them are `suspected`: only a run proves. What was cut, and what the analysis could not follow, is said in the
//! report's notices.

use deadheat_report::object_name::{Name, Wanted};
use crate::program::hash::Fnv;
use crate::scan::ScannedProgram;
use crate::scan::{assessment, baseline};
use deadheat_ir::{FunctionId, LocationId, Module};
use deadheat_model::{AccessKind, FindingKind};
use deadheat_points_to::{Limits, PointsTo};
use deadheat_relay::contexts::guarded_access::Occurrence;
use deadheat_relay::domain::access_path::{Root, Site};
use deadheat_relay::domain::relative_lockset::Mode;
use deadheat_relay::exec::execution::AccessKind as Accessed;
use deadheat_relay::program::subject::Subject;
use deadheat_relay::warnings::evidence::Confidence;
use deadheat_relay::warnings::lock_names;
use deadheat_relay::warnings::lock_order::{LeftLock, LockCycle};
use deadheat_relay::warnings::place::Place;
use deadheat_relay::warnings::warning::{Listing, ObjectKey, Side, Warning};
use deadheat_relay::{Models, Options, Remembered, Scan, ScanError, program::points_to::Pointers, warnings::naming};
use deadheat_report::finding::{Access, Finding, Frame, Lock, Object, Thread, Waiting};
use deadheat_report::document::{Program, Report, VERSION};
use deadheat_report::stats::Stats;
use deadheat_report::symbol::demangle;
use rayon::prelude::*;

/// Analyses a program and reports; takes over what is remembered.
///
/// # Errors
/// If there is nothing to start from.
pub fn analyse(
    scanned: &ScannedProgram,
    models: &Models,
    options: &Options,
    remembered: &mut Remembered,
) -> Result<Report, ScanError> {
    analyse_with(scanned, models, &points_to(scanned, models), options, remembered)
}

/// What the program's pointers lead to.
pub(crate) fn points_to(scanned: &ScannedProgram, models: &Models) -> PointsTo {
    PointsTo::analyse(&scanned.program, models, &Limits::default())
}

/// [`analyse`], where that is known.
pub(crate) fn analyse_with(
    scanned: &ScannedProgram,
    models: &Models,
    points_to: &PointsTo,
    options: &Options,
    remembered: &mut Remembered,
) -> Result<Report, ScanError> {
    let module = &scanned.program.module;
    let pointers = Pointers(points_to);
    let (scan, subject) = rayon::join(
        || deadheat_relay::scan_again(module, models, &pointers, options, remembered),
        || Subject::new(module, models, &pointers),
    );
    let scan = scan?;
    let words = Words {
        module,
        subject: &subject,
        scan: &scan,
    };
    let races = scan.warnings.warnings.par_iter().map(|warning| words.race(warning));
    let mut findings: Vec<Finding> = races.collect();
    findings.extend(scan.cycles.iter().map(|cycle| words.cycle(cycle)));
    findings.extend(scan.left.iter().map(|left| words.left(left)));
    baseline::tell_alike_apart(&mut findings);
    findings.sort_by_key(|finding| !finding.confident);
    for (number, finding) in (1..).zip(&mut findings) {
        finding.id = format!("F{number}");
        if finding.cause.is_empty() {
            finding.cause.clone_from(&finding.fingerprint);
        }
    }
    let candidates = u32::try_from(findings.len()).unwrap_or(u32::MAX);
    let notices = notices(&scan, points_to);
    // Millions of small values, which nobody need wait for.
    rayon::spawn(move || drop(scan));
    Ok(Report {
        version: VERSION,
        tests: Vec::new(),
        program: Program {
            file: scanned
                .path
                .as_ref()
                .map_or_else(String::new, |p| p.display().to_string()),
            args: vec![],
            hash: String::new(),
        },
        findings,
        stats: Stats {
            candidates,
            ..Stats::default()
        },
        notices,
    })
}

/// What limits the result, and what it amounted to.
fn notices(scan: &Scan, points_to: &PointsTo) -> Vec<deadheat_report::Notice> {
    let (figures, cut) = (scan.figures, scan.found.cut);
    let mut notices = vec![deadheat_report::Notice::Text(format!(
        "{} thread roots; {} of {} functions reached in {} contexts; {} classes of accesses",
        scan.found.roots.len(),
        figures.reached,
        figures.functions,
        scan.found.contexts.len(),
        scan.found.classes.len()
    ))];
    let mut tell = |count: usize, what: &str| {
        if count > 0 {
            notices.push(deadheat_report::Notice::Counter(format!("{count} {what}")));
        }
    };
    let statistics = points_to.statistics();
    tell(cut.unknown_starts, "thread creations have an unknown start function");
    tell(cut.nameless, "lock operations on unidentified locks were ignored");
    tell(statistics.unresolved, "indirect calls have no known target");
    tell(cut.handed, "callbacks passed to code without bitcode were not analysed");
    tell(statistics.cut, "targets of indirect calls were dropped");
    tell(cut.contexts, "calls were analysed in merged contexts");
    tell(cut.functions, "functions had their contexts merged");
    tell(
        cut.calls,
        "calls were not followed, because merged contexts grew too often",
    );
    tell(
        cut.roots,
        "thread roots were merged, and are assumed to run at any time",
    );
    tell(cut.occurrences, "accesses that resemble others are not listed");
    tell(figures.widened, "expensive functions had their paths merged early");
    tell(
        figures.unsaid,
        "accesses and lock operations were dropped from function summaries",
    );
    tell(figures.blocks, "basic blocks did not reach a fixpoint");
    tell(figures.unsettled, "recursive functions did not reach a fixpoint");
    tell(scan.warnings.cut, "pairs of accesses were not compared");
    tell(figures.cycles_cut, "searches for lock cycles were cut short");
    for (count, what) in [
        (scan.warnings.filtered, "warnings dropped by RELAY's filters"),
        (
            scan.warnings.left_out,
            "more warnings about objects that are listed; --per-object lists more",
        ),
    ] {
        notices.extend((count > 0).then(|| deadheat_report::Notice::Text(format!("{count} {what}"))));
    }
    notices
}

struct Words<'a> {
    module: &'a Module,
    subject: &'a Subject<'a>,
    scan: &'a Scan,
}

impl Words<'_> {
    fn race(&self, warning: &Warning) -> Finding {
        let [first, second] = &warning.sides;
        let (object, accesses) = (
            self.object(warning),
            vec![self.access("first", first), self.access("second", second)],
        );
        let cause = self.cause(warning);
        let fingerprint = match &warning.listed_as {
            Some(listing) => self.fingerprint(warning, listing, &accesses),
            None => Fnv::default().text("static supplement").text(&cause).hex(),
        };
        let mut reasons: Vec<String> = warning.rank.reasons.iter().map(|r| (*r).to_owned()).collect();
        match &warning.confidence {
            Confidence::Confident(evidence) => reasons = vec![assessment::support(self.subject, evidence).text()],
            Confidence::Doubted(doubt) => reasons.push(assessment::objection(*doubt).text()),
            Confidence::Unassessed => {}
        }
        Finding {
            accesses,
            object: Some(object),
            reasons,
            cause,
            confident: matches!(warning.confidence, Confidence::Confident(_)),
            supplementary: warning.listed_as.is_none(),
            scenario: None,
            ..Finding::suspected(FindingKind::DataRace, fingerprint)
        }
    }

    fn object(&self, warning: &Warning) -> Object {
        let [first, second] = &warning.sides;
        // Where one side clears or copies a whole struct, the other says which field they meet in.
        let narrower = std::cmp::min_by_key(&first.class, &second.class, |class| class.size);
        let path = narrower.path.as_deref();
        let (kind, name) = match (naming::object(self.subject, warning.object, path), warning.place) {
            (("global", name), Some(Place::Variable(..)) | None) => ("global", name),
            (_, Some(place @ Place::Variable(..))) => ("global", Some(naming::place(self.subject, place))),
            (_, Some(place)) => ("field", Some(naming::place(self.subject, place))),
            (named, None) => named,
        };
        let allocation = match warning.object {
            ObjectKey::Object(Root::Fresh(site)) => self.location(site),
            _ => None,
        };
        Object {
            source: None,
            field: None,
            python_type: None,
            kind: kind.into(),
            name: name.as_deref().map(readable),
            size: 0,
            offset: path.and_then(|p| u64::try_from(p.last().offset).ok()).unwrap_or(0),
            thread: None,
            allocated: self.frames(allocation),
            freed: false,
        }
    }

    /// The same for all pairs on one variable or field. Pairs on memory without a name are grouped by their functions.
    fn cause(&self, warning: &Warning) -> String {
        let mut hash = Fnv::default();
        hash.text("static place");
        match warning.place {
            Some(place) => {
                hash.text(&naming::place(self.subject, place));
            }
            None => {
                let function = |side: &Side| FunctionId::new(side.occurrence.site.function);
                for side in &warning.sides {
                    hash.text(self.module.function_name(function(side)));
                }
            }
        }
        // Static variables of different files may have one name.
        if let Some(Place::Variable(symbol, _)) = warning.place {
            hash.text(
                self.module[symbol]
                    .location
                    .map_or("", |at| &self.module[self.module[at].file]),
            );
        }
        hash.hex()
    }

    /// What baselines know a pair by. It must stay what the first release wrote, however the warning is presented.
    fn fingerprint(&self, warning: &Warning, listing: &Listing, accesses: &[Access]) -> String {
        let mut hash = Fnv::default();
        hash.text("static data-race");
        for ((location, kind), access) in listing.statements.iter().zip(accesses) {
            // Not the line: what is known is known when code above it has grown.
            match location.map(|at| &self.module[at]) {
                Some(at) => hash
                    .text(&self.module[at.file])
                    .text(&demangle(&self.module[at.function])),
                None => hash.text(&access.file).text(&access.function),
            };
            hash.text(&format!("{:?}", access_kind(*kind)));
        }
        let (_, name) = naming::object(self.subject, warning.object, listing.path.as_deref());
        hash.text(&name.as_deref().map(readable).unwrap_or_default()).hex()
    }

    fn location(&self, site: Site) -> Option<LocationId> {
        let body = self.module.functions.get(site.function as usize)?;
        body.instructions.get(site.instruction as usize)?.location
    }

    fn access(&self, role: &str, side: &Side) -> Access {
        let (stack, start) = match &side.route {
            Some(route) => {
                let calls = route.calls.iter().map(|call| self.location(*call));
                let locations = std::iter::once(side.occurrence.location).chain(calls);
                (
                    locations.flat_map(|location| self.frames(location)).collect(),
                    route.start,
                )
            }
            None => (
                self.stack(&side.occurrence),
                self.scan.found.start(side.occurrence.context),
            ),
        };
        let (file, line, column, function) = stack.first().map_or_else(Default::default, |f| {
            (f.file.clone(), f.line, f.column, f.function.clone())
        });
        let lock = |(name, mode): (String, Mode)| Lock {
            kind: "lock".into(),
            name: Name::Text(readable(&name)),
            shared: mode == Mode::Shared,
        };
        let locks = lock_names::held(self.subject, &side.class, side.occurrence.site);
        let locks = locks.into_iter().map(lock).collect();
        Access {
            role: role.into(),
            file,
            directory: String::new(),
            line,
            column,
            function,
            kind: access_kind(side.class.kind),
            atomic: side.class.atomic,
            sync_object: false,
            call: None,
            size: if side.class.kind == Accessed::Free {
                0
            } else {
                side.class.size
            },
            thread: self.thread(side.class.root, start),
            stack,
            locks,
        }
    }

    fn thread(&self, root: usize, start: FunctionId) -> Thread {
        let started = &self.scan.found.roots[root];
        let created = self.scan.found.created.get(&(root, start));
        Thread {
            name: None,
            number: root as u32,
            start: Some(demangle(self.module.function_name(start))),
            parent: started.creators.first().map(|c| *c as u32),
            created: self.frames(created.copied().flatten()),
        }
    }

    /// The calls from a root down to an access, innermost first.
    fn stack(&self, occurrence: &Occurrence) -> Vec<Frame> {
        let calls = self.scan.found.upwards(occurrence.context).filter_map(|c| c.caller);
        let locations = std::iter::once(occurrence.location).chain(calls.map(|(_, location)| location));
        locations.flat_map(|location| self.frames(location)).collect()
    }

    fn frames(&self, location: Option<LocationId>) -> Vec<Frame> {
        let places = naming::chain(self.module, location).map(|l| &self.module[l]);
        let frame = |l: &deadheat_ir::Location| Frame {
            function: demangle(&self.module[l.function]),
            file: self.module[l.file].to_owned(),
            line: l.line,
            column: l.column,
            inlined: l.inlined_at.is_some(),
            under_test: false,
            module: String::new(),
            directory: String::new(),
        };
        places.map(frame).collect()
    }

    fn cycle(&self, cycle: &LockCycle) -> Finding {
        let lock = |path| Lock {
            kind: "lock".into(),
            name: Name::Text(readable(&naming::path(self.subject, path))),
            shared: false,
        };
        let mut hash = Fnv::default();
        hash.text("static deadlock");
        let count = cycle.edges.len();
        let waiting = cycle.edges.iter().enumerate().map(|(n, edge)| {
            hash.text(&naming::path(self.subject, &edge.held));
            Waiting {
                thread: self.thread(edge.root, self.scan.found.start(edge.at.context)),
                wants: Wanted::Text(readable(&naming::path(self.subject, &edge.taken))),
                holder: Some(cycle.edges[(n + 1) % count].root as u32),
                locks: edge.all.iter().map(lock).collect(),
                stack: self.stack(&edge.at),
            }
        });
        let threads = waiting.collect();
        Finding {
            threads,
            confident: cycle.is_confident,
            reasons: vec!["each of the threads can hold the lock that the one before it waits for".into()],
            ..Finding::suspected(FindingKind::Deadlock, hash.hex())
        }
    }

    fn left(&self, left: &LeftLock) -> Finding {
        let name = readable(&naming::path(self.subject, &left.lock));
        let mut hash = Fnv::default();
        hash.text("static lock misuse").text(&name).text(&left.held.to_string());
        let told = match left.held {
            true => format!("on some path a thread ends and still holds {name}"),
            false => format!("on some path a thread unlocks {name} more often than it locks it"),
        };
        let start = demangle(self.module.function_name(left.start));
        Finding {
            reasons: vec![format!("{told} (thread of {start})")],
            ..Finding::suspected(FindingKind::SyncMisuse, hash.hex())
        }
    }
}

fn access_kind(kind: Accessed) -> AccessKind {
    match kind {
        Accessed::Read => AccessKind::Read,
        Accessed::Write => AccessKind::Write,
        Accessed::Free => AccessKind::Free,
    }
}

/// A place's name with its symbol as the source has it: `_ZL5queue->+8` is `queue->+8`.
pub(super) fn readable(name: &str) -> String {
    let end = name
        .find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .unwrap_or(name.len());
    let (symbol, rest) = name.split_at(end);
    demangle(symbol) + rest
}

#[cfg(test)]
mod tests {
    use super::readable;

    #[test]
    fn names_of_places_are_the_source_s() {
        assert_eq!(readable("_ZL5queue->+8"), "queue->+8");
        assert_eq!(readable("_ZN1a1bE[…].lock"), "a::b[…].lock");
        assert_eq!(readable("table.lock"), "table.lock");
        assert_eq!(readable("conn->lock"), "conn->lock");
    }
}
