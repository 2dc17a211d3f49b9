//! What a statement of inline assembly does to shared memory.
//!
//! An instruction touches memory only through a memory argument, or if it is one of a few, such as string instructions and calls. So
//! unknown mnemonics on registers are harmless. An access is modelled if its address follows from the operands. Otherwise the statement
//! counts as uninstrumented code, which is assumed to synchronise the thread that executes it.

use crate::assembly_syntax::{AsmAddressFactor, AsmInstruction, AsmInstructionArgument, AsmRegister, AsmStatement};
use deadheat_model::MemoryOrder;

const RSP_REGISTER_NUMBER: Option<u8> = Some(4);
/// The maximum size in bytes to which adjacent accesses are merged: that of the largest atomic access of x86-64.
const MAX_MERGED_ACCESS_BYTES: i64 = 16;

/// Integer instructions, which AT&T syntax writes with a suffix for the size.
const INTEGER_MNEMONICS: [&str; 32] = [
    "mov", "movnti", "movbe", "add", "adc", "sub", "sbb", "and", "or", "xor", "inc", "dec", "not", "neg", "xchg",
    "xadd", "cmpxchg", "cmp", "test", "bt", "bts", "btr", "btc", "mul", "imul", "div", "idiv", "bsf", "bsr", "popcnt",
    "lzcnt", "tzcnt",
];
/// Moves of a whole vector register, without the `v` of their AVX forms.
const VECTOR_MOVE_MNEMONICS: [&str; 7] = ["movdqa", "movdqu", "movaps", "movups", "movapd", "movupd", "movntdq"];
const ACCESS_BYTES_BY_MNEMONIC: [(&str, u32); 4] = [("cmpxchg8b", 8), ("cmpxchg16b", 16), ("movd", 4), ("set", 1)];
/// The instructions that only read their first argument.
const READ_ONLY_MNEMONICS: [&str; 7] = ["cmp", "test", "bt", "mul", "imul", "div", "idiv"];
/// The starts of mnemonics that write their first argument without reading it.
const WRITE_ONLY_MNEMONIC_PREFIXES: [&str; 3] = ["mov", "vmov", "set"];
/// The starts of mnemonics that take an address and access nothing there.
const NO_ACCESS_MNEMONIC_PREFIXES: [&str; 7] = ["prefetch", "lea", "nop", "clflush", "clwb", "cldemote", "ud1"];
/// The instructions that save or load the floating-point modes, by which no threads synchronise. Their accesses are not checked.
const FP_CONTROL_MNEMONICS: [&str; 5] = ["stmxcsr", "ldmxcsr", "fstcw", "fnstcw", "fldcw"];
/// The starts of mnemonics that run other code, or touch memory that no argument names.
const IMPLICIT_ACCESS_MNEMONICS: [&str; 20] = [
    "call",
    "lcall",
    "ljmp",
    "ret",
    "iret",
    "sys",
    "vmcall",
    "encl",
    "xlat",
    "maskmov",
    "vmaskmovdqu",
    "movdir64b",
    "enqcmd",
    "clzero",
    "xbegin",
    "xend",
    "xcrypt",
    "xstore",
    "xsha",
    "montmul",
];
const STRING_OP_MNEMONICS: [&str; 7] = ["movs", "stos", "lods", "scas", "cmps", "ins", "outs"];

/// An operand of an inline assembly statement. Operands are numbered in the order of their constraints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operand {
    /// For a memory operand, the number of the first operand with the same address. `None` for other operands.
    pub memory: Option<usize>,
    /// The operand has a value when the assembly statement begins.
    pub is_input: bool,
    pub is_output: bool,
    /// The operand's value, if that is a constant integer.
    pub constant: Option<i64>,
    /// The size of the operand's type in bytes.
    pub size: u32,
    /// The general-purpose register that the operand's constraint names, if any.
    pub register: Option<u8>,
}

/// A summand of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Term {
    /// An operand's value or address, times a factor.
    Scaled(usize, i64),
    /// For a bit test instruction, the offset of the word that holds the bit. The fields are the operand with the bit's number, and the
    /// word size.
    WordOfBit(usize, u32),
}

/// The kind of a memory access that inline assembly makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Load,
    Store,
    Update,
    CompareExchange,
}

/// The accesses of a statement to one location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    pub terms: Vec<Term>,
    pub displacement: i64,
    pub size: u32,
    pub action: Action,
    /// The access always happens: no jump in the assembly can skip it.
    pub is_certain: bool,
}

/// The memory accesses and the fence that a statement of inline assembly makes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    pub accesses: Vec<Access>,
    pub fence: Option<MemoryOrder>,
    /// The statement may synchronise in a way that `accesses` and `fence` do not describe.
    pub is_unseen: bool,
}

/// Derives the memory effects of a parsed assembly template. `is_macro` says whether the module defines a mnemonic as a macro.
pub fn decode(statements: &[AsmStatement], operands: &[Operand], is_macro: impl Fn(&str) -> bool) -> Effects {
    let mut decoder = AsmEffectsDecoder {
        operands,
        effects: Effects::default(),
        has_loop: (0..statements.len()).any(|at| jump_direction_at(statements, at) == Some(AsmJumpDirection::Backward)),
        is_first_instruction: true,
        may_be_skipped: false,
    };
    for (at, statement) in statements.iter().enumerate() {
        match (statement, jump_direction_at(statements, at)) {
            (AsmStatement::Label(_), _) => continue,
            (_, Some(AsmJumpDirection::Backward)) => {}
            (_, Some(AsmJumpDirection::Forward)) => decoder.may_be_skipped = true,
            (AsmStatement::Instruction(instruction), None) if !is_macro(&instruction.mnemonic) => {
                decoder.add_instruction_effects(instruction)
            }
            _ => (decoder.effects.is_unseen, decoder.may_be_skipped) = (true, true),
        }
        decoder.is_first_instruction = false;
    }
    // Other threads can run between the sites of two accesses, although the statement then makes both at once.
    decoder.effects.is_unseen |= decoder.effects.accesses.len() > 1;
    decoder.effects
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AsmJumpDirection {
    Forward,
    Backward,
    Away,
}

fn jump_direction_at(statements: &[AsmStatement], at: usize) -> Option<AsmJumpDirection> {
    let AsmStatement::Instruction(AsmInstruction {
        mnemonic,
        argument_text: text,
        ..
    }) = &statements[at]
    else {
        return None;
    };
    if !mnemonic.starts_with('j') && !mnemonic.starts_with("loop") {
        return None;
    }
    let defines = |part: &[AsmStatement], suffix| {
        let is_target = |name: &String| name == text || text.strip_suffix(suffix) == Some(name);
        part.iter()
            .any(|s| matches!(s, AsmStatement::Label(name) if is_target(name)))
    };
    Some(if defines(&statements[..at], 'b') {
        AsmJumpDirection::Backward
    } else if defines(&statements[at..], 'f') || text.ends_with(":l}") {
        AsmJumpDirection::Forward
    } else {
        AsmJumpDirection::Away
    })
}

struct AsmEffectsDecoder<'a> {
    operands: &'a [Operand],
    effects: Effects,
    has_loop: bool,
    is_first_instruction: bool,
    may_be_skipped: bool,
}

impl AsmEffectsDecoder<'_> {
    fn add_instruction_effects(&mut self, instruction: &AsmInstruction) {
        let mnemonic = instruction.mnemonic.as_str();
        let is_hint = NO_ACCESS_MNEMONIC_PREFIXES
            .iter()
            .any(|start| mnemonic.starts_with(start))
            || FP_CONTROL_MNEMONICS.contains(&mnemonic);
        let is_memory =
            |(_, argument): &(usize, &AsmInstructionArgument)| !is_hint && self.is_memory_argument(argument);
        let memory = instruction.arguments.iter().enumerate().find(is_memory);
        let is_locked = instruction.is_locked || memory.is_some() && mnemonic.starts_with("xchg");
        match mnemonic {
            "sfence" => self.add_fence_effect(MemoryOrder::Release),
            "lfence" => self.add_fence_effect(MemoryOrder::Acquire),
            "mfence" | "cpuid" | "serialize" => self.add_fence_effect(MemoryOrder::SequentiallyConsistent),
            _ if is_locked => self.add_fence_effect(MemoryOrder::SequentiallyConsistent),
            _ => {}
        }
        if has_implicit_accesses(instruction) {
            self.effects.is_unseen = true;
        } else if let Some((position, argument)) = memory.filter(|(_, argument)| !is_stack_or_thread_local(argument)) {
            match self.decode_memory_access(instruction, position, argument) {
                Some(access) => self.add_or_merge_access(access),
                None => self.effects.is_unseen = true,
            }
        }
    }

    fn add_fence_effect(&mut self, order: MemoryOrder) {
        let is_other = self.effects.fence.is_some_and(|known| known != order);
        self.effects.fence = Some(if is_other {
            MemoryOrder::SequentiallyConsistent
        } else {
            order
        });
    }

    fn is_memory_argument(&self, argument: &AsmInstructionArgument) -> bool {
        match argument {
            AsmInstructionArgument::Operand(_, Some('a' | 'c' | 'P')) => true,
            AsmInstructionArgument::Operand(number, _) => self.operands.get(*number).is_none_or(|o| o.memory.is_some()),
            AsmInstructionArgument::Register(_) | AsmInstructionArgument::Immediate(_) => false,
            _ => true,
        }
    }

    /// The access of an instruction to its argument at `position`, if it can be described.
    fn decode_memory_access(
        &self,
        instruction: &AsmInstruction,
        position: usize,
        argument: &AsmInstructionArgument,
    ) -> Option<Access> {
        let (mut terms, mut displacement) = match *argument {
            AsmInstructionArgument::Operand(number, modifier) => {
                let high_half = AsmAddressFactor::Number(if modifier == Some('H') { 8 } else { 0 });
                self.address_terms_and_offset(&[vec![AsmAddressFactor::Operand(number)], vec![high_half]])?
            }
            AsmInstructionArgument::Memory(ref products) => self.address_terms_and_offset(products)?,
            _ => return None,
        };
        let declared = match terms[..] {
            [Term::Scaled(number, 1)] => Some(self.operands[number]).filter(|operand| operand.memory.is_some()),
            _ => None,
        };
        let (name, size) = self.base_mnemonic_and_access_size(instruction);
        // The address of a memory operand is valid even if the instruction is skipped or unknown.
        if terms.is_empty() || declared.is_none() && (self.may_be_skipped || size.is_none()) {
            return None;
        }
        if matches!(name, "bt" | "bts" | "btr" | "btc") {
            let size = size?;
            match self.bit_test_index(instruction.arguments.get(1)?)? {
                Ok(number) => displacement += number.div_euclid(i64::from(size) * 8) * i64::from(size),
                Err(operand) => terms.push(Term::WordOfBit(operand, size)),
            }
        }
        let action = match (name, declared.filter(|_| size.is_none())) {
            _ if name.starts_with("cmpxchg") && !self.has_loop => Action::CompareExchange,
            _ if instruction.is_locked || matches!(name, "xchg" | "xadd") => Action::Update,
            (_, Some(operand)) if !operand.is_output => Action::Load,
            (_, Some(operand)) if !operand.is_input => Action::Store,
            _ if position > 0 || READ_ONLY_MNEMONICS.contains(&name) => Action::Load,
            _ if WRITE_ONLY_MNEMONIC_PREFIXES.iter().any(|start| name.starts_with(start)) => Action::Store,
            _ => Action::Update,
        };
        Some(Access {
            terms,
            displacement,
            // Whatever the instruction is, it accesses the first byte.
            size: size.unwrap_or(1),
            action,
            is_certain: !self.may_be_skipped,
        })
    }

    /// The bit number of a bit test instruction: `Ok` if it is constant, or `Err` with the operand that holds it. An immediate gives 0,
    /// since it always selects a bit of the addressed word.
    fn bit_test_index(&self, argument: &AsmInstructionArgument) -> Option<Result<i64, usize>> {
        let number = match *argument {
            AsmInstructionArgument::Immediate(_) => return Some(Ok(0)),
            AsmInstructionArgument::Operand(number, _) => {
                self.unmodified_operand_number(AsmAddressFactor::Operand(number))?
            }
            AsmInstructionArgument::Register(register) => {
                self.unmodified_operand_number(AsmAddressFactor::Register(register))?
            }
            _ => return None,
        };
        Some(self.operands[number].constant.ok_or(number))
    }

    fn address_terms_and_offset(&self, products: &[Vec<AsmAddressFactor>]) -> Option<(Vec<Term>, i64)> {
        let (mut terms, mut displacement) = (Vec::new(), 0i64);
        for product in products {
            let (mut scale, mut variable) = (1i64, None);
            for factor in product {
                let constant = match *factor {
                    AsmAddressFactor::Number(value) => Ok(value),
                    other => self
                        .unmodified_operand_number(other)
                        .map(|n| self.operands[n].constant.ok_or(n))?,
                };
                match constant {
                    Ok(value) => scale = scale.checked_mul(value)?,
                    Err(number) if variable.replace(number).is_none() => {}
                    Err(_) => return None,
                }
            }
            match variable {
                Some(number) => terms.push(Term::Scaled(number, scale)),
                None => displacement = displacement.checked_add(scale)?,
            }
        }
        i32::try_from(displacement).is_ok().then_some((terms, displacement))
    }

    /// The number of the assembly operand that a factor of an address refers to, if that operand still has the value with which the
    /// assembly statement began.
    fn unmodified_operand_number(&self, factor: AsmAddressFactor) -> Option<usize> {
        let number = match factor {
            AsmAddressFactor::Operand(number) => number,
            AsmAddressFactor::Register(AsmRegister { number: Some(name), .. }) => {
                let holds = |operand: &Operand| operand.is_input && operand.register == Some(name);
                self.operands.iter().position(holds)?
            }
            _ => return None,
        };
        let operand = self.operands.get(number)?;
        let is_overwritten = |o: &Operand| o.is_output && o.register.is_some() && o.register == operand.register;
        let may_change = operand.is_output || self.operands.iter().any(is_overwritten);
        let is_unchanged = !may_change || self.is_first_instruction && !self.has_loop;
        operand.memory.or((operand.is_input && is_unchanged).then_some(number))
    }

    /// The mnemonic without its suffix, and the size of its memory argument if the instruction is known.
    fn base_mnemonic_and_access_size<'i>(&self, instruction: &'i AsmInstruction) -> (&'i str, Option<u32>) {
        let mnemonic = instruction.mnemonic.as_str();
        let register = || {
            instruction
                .arguments
                .iter()
                .find_map(|a| self.register_size_in_bytes(a))
        };
        let without_v = mnemonic.strip_prefix('v').unwrap_or(mnemonic);
        let (stem, suffix) = mnemonic.split_at(mnemonic.len() - 1);
        let is_named = |(name, _): &&(&str, u32)| *name == without_v || *name == "set" && mnemonic.starts_with(name);
        if let Some((_, size)) = ACCESS_BYTES_BY_MNEMONIC.iter().find(is_named) {
            (mnemonic, Some(*size))
        } else if INTEGER_MNEMONICS.contains(&mnemonic) || VECTOR_MOVE_MNEMONICS.contains(&without_v) {
            (mnemonic, instruction.size.or_else(register))
        } else if INTEGER_MNEMONICS.contains(&stem) {
            (stem, bytes_for_size_suffix(suffix))
        } else if let Some(sizes) = mnemonic.strip_prefix("movz").or(mnemonic.strip_prefix("movs")) {
            (
                mnemonic,
                instruction.size.or_else(|| bytes_for_size_suffix(sizes.get(..1)?)),
            )
        } else {
            (mnemonic, None)
        }
    }

    fn register_size_in_bytes(&self, argument: &AsmInstructionArgument) -> Option<u32> {
        match *argument {
            AsmInstructionArgument::Register(register) => Some(register.size),
            AsmInstructionArgument::Operand(number, modifier) if !self.is_memory_argument(argument) => match modifier {
                Some('b' | 'h') => Some(1),
                Some('w') => Some(2),
                Some('k') => Some(4),
                Some('q') => Some(8),
                Some('x') => Some(16),
                Some('t') => Some(32),
                Some('g') => Some(64),
                _ => Some(self.operands[number].size),
            },
            _ => None,
        }
    }

    /// Adds an access to the statement's effects, merging it with a known access to the same or adjacent bytes.
    fn add_or_merge_access(&mut self, new: Access) {
        let end = |access: &Access| access.displacement + i64::from(access.size);
        for known in self.effects.accesses.iter_mut().filter(|a| a.terms == new.terms) {
            let (start, stop) = (known.displacement.min(new.displacement), end(known).max(end(&new)));
            if stop - start > MAX_MERGED_ACCESS_BYTES.min(i64::from(known.size + new.size)) {
                continue;
            }
            let is_covered = new.is_certain || stop - start == i64::from(known.size);
            known.action = match (known.action, new.action) {
                (Action::Load, Action::CompareExchange) => Action::CompareExchange,
                (Action::Load, Action::Load) | (Action::Store, Action::Store) => known.action,
                _ => Action::Update,
            };
            // A write that may be skipped must not prove a race.
            known.is_certain &= is_covered && (new.is_certain || known.action != Action::Update);
            (known.displacement, known.size) = (start, (stop - start) as u32);
            return;
        }
        self.effects.accesses.push(new);
    }
}

fn bytes_for_size_suffix(suffix: &str) -> Option<u32> {
    ["b", "w", "l", "q"].iter().position(|s| *s == suffix).map(|n| 1 << n)
}

fn has_implicit_accesses(instruction: &AsmInstruction) -> bool {
    let (mnemonic, arguments) = (instruction.mnemonic.as_str(), &instruction.arguments);
    let has_size = |name: &&str| matches!(mnemonic.strip_prefix(name), Some("" | "b" | "w" | "l" | "q"));
    // With arguments, `movsd` and `cmpsd` are floating-point instructions.
    let is_doubleword = |name: &&str| mnemonic.strip_prefix(name) == Some("d") && arguments.is_empty();
    let is_interrupt = mnemonic == "int" && arguments[..] != [AsmInstructionArgument::Immediate(Some(3))];
    is_interrupt
        || STRING_OP_MNEMONICS
            .iter()
            .any(|name| has_size(name) || is_doubleword(name))
        || IMPLICIT_ACCESS_MNEMONICS
            .iter()
            .any(|start| mnemonic.starts_with(start))
}

/// Whether the argument is memory at the thread's stack pointer or in its thread-local block.
fn is_stack_or_thread_local(argument: &AsmInstructionArgument) -> bool {
    let is_stack = |factor: &AsmAddressFactor| matches!(factor, AsmAddressFactor::Register(register) if register.number == RSP_REGISTER_NUMBER);
    match argument {
        AsmInstructionArgument::Memory(products) => products.iter().flatten().any(is_stack),
        other => *other == AsmInstructionArgument::ThreadLocal,
    }
}
