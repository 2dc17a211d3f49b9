//! Extracts facts for the static analysis from the findings of earlier dynamic searches: proven races, accesses that were shown to be
//! ordered by a value passed under a lock, targets of indirect calls, and thread counts.
//!
//! Findings are matched with the bitcode by file name, line and function. So the store may come from another build, and
//! findings in code that has moved since match nothing.

use crate::store::{Store, StoreError};
use deadheat_ir::{Callee, FunctionId, Module, Operation};
use deadheat_model::{FindingKind, Verdict};
use deadheat_relay::domain::access_path::Site;
use deadheat_relay::options::DynamicObservations;
use deadheat_report::finding::{Access, Finding, Frame};
use deadheat_report::symbol::demangle;
use deadheat_report::{Notice, confidence, names};
use std::collections::{BTreeSet, HashMap};
use std::path::Path;

/// All findings in a store.
///
/// # Errors
/// If there is no store, or it cannot be read.
pub fn findings(directory: &Path) -> Result<Vec<Finding>, StoreError> {
    Store::read(directory)?.all_findings()
}

/// Identifies a source line by its number and the name of its file without the directory.
fn source_line_key(file: &str, line: u32) -> (&str, u32) {
    (file.rsplit('/').next().unwrap_or(file), line)
}

/// An index of a program's IR: the instructions on the source lines that findings name, and the functions by name.
struct IrSourceIndex<'a> {
    module: &'a Module,
    lines: HashMap<(&'a str, u32), Vec<Site>>,
    functions: HashMap<String, Vec<FunctionId>>,
}

impl<'a> IrSourceIndex<'a> {
    fn for_accesses(module: &'a Module, accesses: &[&'a Access]) -> IrSourceIndex<'a> {
        let frames = accesses.iter().flat_map(|access| &access.stack);
        let places = frames.map(|frame| source_line_key(&frame.file, frame.line));
        let places = places.chain(accesses.iter().map(|access| source_line_key(&access.file, access.line)));
        let mut index = IrSourceIndex {
            module,
            lines: places
                .filter(|(_, line)| *line > 0)
                .map(|place| (place, Vec::new()))
                .collect(),
            functions: HashMap::new(),
        };
        for (id, body) in module.functions() {
            index
                .functions
                .entry(names::function(&demangle(module.function_name(id))))
                .or_default()
                .push(id);
            for (instruction, location) in (0..).zip(body.instructions.iter().map(|each| each.location)) {
                let place = location.map(|at| source_line_key(&module[module[at].file], module[at].line));
                if let Some(sites) = place.and_then(|place| index.lines.get_mut(&place)) {
                    sites.push(Site {
                        function: id.number(),
                        instruction,
                    });
                }
            }
        }
        index
    }

    fn instructions_on_line(&self, file: &'a str, line: u32) -> &[Site] {
        self.lines.get(&source_line_key(file, line)).map_or(&[], Vec::as_slice)
    }

    fn functions_named(&self, function: &str) -> &[FunctionId] {
        self.functions
            .get(&names::function(function))
            .map_or(&[], Vec::as_slice)
    }

    /// The IR instructions of a finding's memory access: those at its source column, or else all on its line.
    fn instructions_of_access(&self, access: &'a Access) -> Vec<Site> {
        let function = names::function(&access.function);
        let location = |site: &Site| {
            let instruction = &self.module.functions[site.function as usize].instructions[site.instruction as usize];
            instruction.location.map(|at| &self.module[at])
        };
        let is_in_function = |site: &Site| {
            location(site).is_some_and(|at| names::function(&demangle(&self.module[at.function])) == function)
        };
        let sites = self
            .instructions_on_line(&access.file, access.line)
            .iter()
            .copied()
            .filter(is_in_function);
        let (exact, others): (Vec<Site>, Vec<Site>) =
            sites.partition(|site| location(site).is_some_and(|at| at.column == access.column));
        if exact.is_empty() { others } else { exact }
    }

    /// The indirect call instructions on the source line of a stack frame.
    fn indirect_calls_at_frame(&self, frame: &'a Frame) -> impl Iterator<Item = Site> {
        self.instructions_on_line(&frame.file, frame.line)
            .iter()
            .copied()
            .filter(|site| {
                let instruction =
                    &self.module.functions[site.function as usize].instructions[site.instruction as usize];
                matches!(
                    instruction.operation,
                    Operation::Call {
                        callee: Callee::Indirect(_),
                        ..
                    }
                )
            })
    }
}

/// Maps findings to the program's IR: proven races, accesses that were shown to be ordered by a value passed under a lock, targets of
/// indirect calls, and thread counts.
pub fn observed(module: &Module, findings: &[Finding]) -> DynamicObservations {
    let mut observed = DynamicObservations::default();
    let accesses: Vec<&Access> = findings.iter().flat_map(|finding| &finding.accesses).collect();
    if accesses.is_empty() {
        return observed;
    }
    let index = IrSourceIndex::for_accesses(module, &accesses);
    for frames in accesses.iter().flat_map(|access| access.stack.windows(2)) {
        for site in index.indirect_calls_at_frame(&frames[1]) {
            observed.calls.extend(
                index
                    .functions_named(&frames[0].function)
                    .iter()
                    .map(|callee| (site, *callee)),
            );
        }
    }
    for finding in findings {
        let threads = finding.accesses.iter().map(|access| &access.thread);
        for start in threads.clone().filter_map(|thread| thread.start.as_ref()) {
            let same = threads.clone().filter(|thread| thread.start.as_ref() == Some(start));
            let count = same.map(|thread| thread.number).collect::<BTreeSet<_>>().len();
            for function in index.functions_named(start) {
                let most = observed.threads.entry(*function).or_default();
                *most = count.max(*most);
            }
        }
        let (FindingKind::DataRace, [first, second]) = (finding.kind, &finding.accesses[..]) else {
            continue;
        };
        let sides = [first, second].map(|access| index.instructions_of_access(access));
        if sides.iter().any(Vec::is_empty) {
            continue;
        }
        if finding.verdict > Verdict::Suspected {
            observed.proven.push(sides);
        } else if finding.hand_off.as_ref().is_some_and(|hand_off| hand_off.tested) {
            observed.ordered.push(sides);
        }
    }
    observed
}

/// The notice that reports how many of a store's findings apply to the scanned program.
pub fn notice(findings: &[Finding], observed: &DynamicObservations) -> Notice {
    confidence::stored_evidence_match_notice(
        findings.len(),
        observed.proven.len(),
        observed.ordered.len(),
        observed.calls.len(),
    )
}
