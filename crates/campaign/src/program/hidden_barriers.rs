//! Barriers in inline assembly, which ThreadSanitizer's instrumentation does not report.
//!
//! That instrumentation turns every atomic operation into a call. So a locked instruction or a fence that is left in the
//! program's own functions was written in assembly.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};
use object::{Object, ObjectSection, ObjectSymbol, SymbolKind};
use std::path::Path;

/// Whether the file's own functions contain a locked instruction, a fence or a system call. Also true if that cannot be determined.
pub fn are_in(path: &Path) -> bool {
    let Ok(bytes) = deadheat_confirm::run::mapped::map(path) else {
        return true;
    };
    let Ok(elf) = object::File::parse(&*bytes) else {
        return true;
    };
    let functions = || elf.symbols().filter(|s| s.kind() == SymbolKind::Text && s.size() > 0);
    // The runtime is one object, so its functions lie together.
    let is_runtime = |name: &str| name.contains("deadheat_rt") || name.starts_with("__tsan_");
    let runtime = functions().filter(|symbol| symbol.name().is_ok_and(is_runtime));
    let runtime: Vec<u64> = runtime.map(|symbol| symbol.address()).collect();
    let runtime = runtime.iter().min().zip(runtime.iter().max());
    let has_barrier = |symbol: object::Symbol<'_, '_>| {
        let section = symbol
            .section_index()
            .and_then(|index| elf.section_by_index(index).ok());
        let code = section.and_then(|section| section.data_range(symbol.address(), symbol.size()).ok()?);
        code.is_none_or(|code| barrier_offsets(code).next().is_some())
    };
    let mut own = functions().filter(|s| runtime.is_none_or(|(first, last)| !(*first..=*last).contains(&s.address())));
    functions().next().is_none() || own.any(has_barrier)
}

/// The offsets of the locked instructions, fences and system calls in machine code.
pub fn barrier_offsets(code: &[u8]) -> impl Iterator<Item = usize> {
    let instructions = Decoder::new(64, code, DecoderOptions::NONE).into_iter();
    instructions.filter(is_barrier).map(|barrier| barrier.ip() as usize)
}

fn is_barrier(instruction: &Instruction) -> bool {
    match instruction.mnemonic() {
        Mnemonic::Mfence | Mnemonic::Syscall => true,
        Mnemonic::Xchg => instruction.op_kinds().any(|kind| kind == OpKind::Memory),
        _ => instruction.has_lock_prefix(),
    }
}
