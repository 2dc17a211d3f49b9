//! Chooses the instructions that each jump to a stub replaces.
//!
//! A *window* is a sequence of instructions that is long enough to be replaced by a jump. Control must enter it only at its start.

use super::instruction::{self, DecodedInstruction, HookKind, InstructionHook};
use crate::base::loaded_file::LoadedFile;
use alloc::vec::Vec;
use core::ops::Range;

/// The length in bytes of a jump to a stub.
pub const JUMP_SIZE: u64 = 5;

/// A sequence of instructions in a prebuilt library that moves to a stub and is replaced by a jump to that stub.
pub struct InstructionPatchWindow {
    /// The address range of the instructions.
    pub code: Range<u64>,
    /// Whether the window begins a function that the library exports.
    pub is_function_entry: bool,
    /// Whether the window follows an indirect call, so that a callback may return to it.
    pub follows_callback: bool,
    /// The address of the window's instruction that closes a [polling loop](closes_polling_loop), if there is one.
    pub poll: Option<u64>,
}

/// The result of a first pass over all functions of a library: which need hooks, and where jumps between functions lead.
#[derive(Default)]
pub struct HookedFunctionsAndJumpTargets {
    /// The starts of the functions that need hooks, ascending.
    hooked_functions: Vec<u64>,
    /// The targets of jumps from one function into the middle of another, ascending. Compilers move rare paths out of their functions.
    cross_function_targets: Vec<u64>,
}

impl HookedFunctionsAndJumpTargets {
    /// Decodes these functions, which are sorted by address, and collects those that need hooks and the targets of jumps between them.
    pub fn scan_functions(functions: &[Range<u64>]) -> HookedFunctionsAndJumpTargets {
        let mut survey = HookedFunctionsAndJumpTargets::default();
        for function in functions {
            let mut has_hooks = false;
            for instruction in instruction::decode_instructions(function) {
                has_hooks = has_hooks || instruction.required_hook().is_some();
                let target = instruction.direct_jump().map(|jump| jump.target);
                survey
                    .cross_function_targets
                    .extend(target.filter(|target| !function.contains(target)));
            }
            survey.hooked_functions.extend(has_hooks.then_some(function.start));
        }
        survey.cross_function_targets.sort_unstable();
        survey.cross_function_targets.dedup();
        survey
    }

    /// Whether an instruction of this function needs a hook.
    pub fn function_needs_hooks(&self, function: &Range<u64>) -> bool {
        self.hooked_functions.binary_search(&function.start).is_ok()
    }
}

impl InstructionPatchWindow {
    /// The window's instructions, each with the hooks that run before it.
    pub fn instructions_with_hooks(&self) -> impl Iterator<Item = (DecodedInstruction, [Option<InstructionHook>; 2])> {
        instruction::decode_instructions(&self.code).map(|instruction| {
            let is_first = instruction.start == self.code.start;
            let entry = (self.is_function_entry && is_first).then_some(HookKind::Entry);
            let entry = entry.or((self.follows_callback && is_first).then_some(HookKind::Fence));
            let poll = (self.poll == Some(instruction.start)).then_some(HookKind::Poll);
            let [entry, poll] =
                [entry, poll].map(|kind| Some(InstructionHook::without_operand(kind?, instruction.start)));
            let hooks = [entry, poll.or_else(|| instruction.required_hook())];
            (instruction, hooks)
        })
    }
}

/// Extends each function, given in ascending order, by the padding after it. Without that, a short function may be too small for a jump.
pub fn extend_over_padding(functions: &mut [Range<u64>]) {
    for index in 1..functions.len() {
        let gap = functions[index - 1].end..functions[index].start.max(functions[index - 1].end);
        let padding = instruction::decode_instructions(&gap)
            .take_while(DecodedInstruction::is_padding)
            .last();
        functions[index - 1].end = padding.map_or(gap.start, |last| last.end_address());
    }
}

/// The addresses in a function to which its own code may jump, ascending.
fn internal_jump_targets(instructions: &[DecodedInstruction], function: &Range<u64>, file: &LoadedFile) -> Vec<u64> {
    let mut targets = Vec::from_iter(instructions.iter().filter_map(|one| Some(one.direct_jump()?.target)));
    let has_indirect_jump = instructions.iter().any(DecodedInstruction::is_indirect_jump);
    let named = instructions
        .iter()
        .filter_map(|one| Some(one.rip_relative_operand()?.1));
    // Any address that such a function names may be a label, or a table of offsets or addresses.
    for table in named.filter(|_| has_indirect_jump) {
        let entries = |size: usize| {
            (table..)
                .step_by(size)
                .take_while(move |at| file.contains_address(*at) && file.contains_address(at + size as u64 - 1))
        };
        // SAFETY: bytes of a loaded segment.
        let offsets =
            entries(4).map(|at| table.wrapping_add_signed(unsafe { (at as *const i32).read_unaligned() }.into()));
        // SAFETY: as above.
        let addresses = entries(8).map(|at| unsafe { (at as *const u64).read_unaligned() });
        let is_code = |target: &u64| file.is_code_address(*target);
        targets.extend(
            offsets
                .take_while(is_code)
                .chain(addresses.take_while(is_code))
                .chain([table]),
        );
    }
    targets.retain(|target| function.contains(target));
    targets.sort_unstable();
    targets
}

/// Whether the instruction with this index jumps back, and can be reached again by instructions that only poll. A thread would never leave
/// such a loop if the one that it waits for is paused.
fn closes_polling_loop(all: &[DecodedInstruction], last: usize) -> bool {
    /// The maximum number of instructions that the search for a polling loop visits.
    const MAX_VISITED_INSTRUCTIONS: usize = 64;
    let target = |index: usize| {
        all.binary_search_by_key(&all[index].direct_jump()?.target, |one| one.start)
            .ok()
    };
    let mut reached = Vec::from_iter(target(last).filter(|first| *first <= last));
    for next in 0..MAX_VISITED_INSTRUCTIONS {
        let Some(&index) = reached.get(next) else { break };
        if all.get(index).is_some_and(DecodedInstruction::can_be_in_polling_loop) {
            for successor in all[index]
                .falls_through()
                .then_some(index + 1)
                .into_iter()
                .chain(target(index))
            {
                reached.extend((!reached.contains(&successor)).then_some(successor));
            }
        }
    }
    reached.contains(&last)
}

/// Chooses the windows (runs of instructions to replace by a jump to a stub) of a function, in ascending order. There are none if the
/// function cannot be fully decoded.
pub fn choose_patch_windows(
    function: &Range<u64>,
    is_entry: bool,
    survey: &HookedFunctionsAndJumpTargets,
    file: &LoadedFile,
) -> Vec<InstructionPatchWindow> {
    let all = Vec::from_iter(instruction::decode_instructions(function));
    if all.last().map(DecodedInstruction::end_address) != Some(function.end) {
        return Vec::new();
    }
    let targets = internal_jump_targets(&all, function, file);
    // An exception's handler follows an instruction that does not fall through, or a call.
    let is_interior = |index: usize| {
        let is_target = |list: &[u64]| list.binary_search(&all[index].start).is_ok();
        let is_reached_in_order = all[index - 1].falls_through() && !all[index - 1].is_padding();
        !is_target(&targets)
            && !is_target(&survey.cross_function_targets)
            && (is_reached_in_order || all[index].is_padding())
    };
    let is_window = |range: &Range<usize>| {
        all.get(range.clone())
            .is_some_and(|row| row.iter().all(DecodedInstruction::can_move_to_stub))
            && all[range.end - 1].end_address() - all[range.start].start >= JUMP_SIZE
            && (range.start + 1..range.end).all(is_interior)
    };
    let polls = Vec::from_iter(
        (0..all.len()).filter(|index| survey.function_needs_hooks(function) && closes_polling_loop(&all, *index)),
    );
    let follows_callback =
        |index: usize| survey.function_needs_hooks(function) && index > 0 && all[index - 1].is_indirect_call();
    let mut chosen: Vec<Range<usize>> = Vec::new();
    for (index, instruction) in all.iter().enumerate() {
        let free = chosen.last().map_or(0, |last| last.end);
        let hook = instruction.required_hook();
        if index < free
            || hook.is_none()
                && !(is_entry && index == 0)
                && polls.binary_search(&index).is_err()
                && !follows_callback(index)
        {
            continue;
        }
        // The stub must see the return that makes a store the last one.
        let least = index + 1 + usize::from(hook.is_some_and(|hook| hook.kind == HookKind::LastStore));
        let reach = JUMP_SIZE as usize;
        let rows = (free..=index)
            .rev()
            .take(reach)
            .flat_map(|start| (least..least + reach).map(move |end| start..end));
        let longer = || {
            chosen
                .last()
                .map(|last| last.start..least)
                .filter(|row| index < free + reach && is_window(row))
        };
        match rows.filter(is_window).min_by_key(|row| row.len()) {
            Some(row) => chosen.push(row),
            None => longer()
                .into_iter()
                .zip(chosen.last_mut())
                .for_each(|(row, last)| *last = row),
        }
    }
    let window = |row: Range<usize>| InstructionPatchWindow {
        code: all[row.start].start..all[row.end - 1].end_address(),
        is_function_entry: is_entry && row.start == 0,
        follows_callback: follows_callback(row.start),
        poll: polls
            .iter()
            .find(|index| row.contains(index))
            .map(|index| all[*index].start),
    };
    chosen.into_iter().map(window).collect()
}
