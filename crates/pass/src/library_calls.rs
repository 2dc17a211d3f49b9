//! Calls whose effect on memory is known by name: the C library's memory and string functions, LLVM's
//! memory and masked intrinsics, libatomic, and what frees.
//!
//! A name counts only if the module does not define it and the arguments have the right shape. The runtime measures how far a
//! function reads that may stop early (`strcmp`). One that may skip lanes (masked intrinsics) gives an inexact claim.

use crate::descriptors;
use crate::filled_buffers;
use crate::ir::{self, Ir, Value, constant, is_integer, is_plain_pointer, llvm, operand};
use crate::{lock_lifetime, measured};
use crate::statement::{Extent, Statement, result_of};
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::measure::Measure;
use deadheat_wire::object::{FLAG_INEXACT, FLAG_VOLATILE};
use llvm_sys::LLVMIntPredicate;
use llvm_sys::core::*;

/// Adds the statements that a call of a known function stands for.
pub fn of_call(ir: &Ir, call: Value, found: &mut Vec<Statement>) {
    let callee = llvm!(LLVMIsAFunction(LLVMGetCalledValue(call)));
    if callee.is_null() {
        return;
    }
    let (name, is_declared) = (ir::name(callee), llvm!(LLVMIsDeclaration(callee)) != 0);
    let is_precompiled = is_declared || llvm!(LLVMGetLinkage(callee)) == llvm_sys::LLVMLinkage::LLVMAvailableExternallyLinkage;
    if is_precompiled || name.starts_with(crate::cxx_calls::PUT_CHARACTERS) {
        crate::cxx_calls::of_call(ir, call, &name, found);
    }
    if !is_declared {
        return;
    }
    let call = Call { ir, call, found };
    if let Some(intrinsic) = name.strip_prefix("llvm.") {
        call.intrinsic(intrinsic);
    } else if let Some(operation) = name.strip_prefix("__atomic_") {
        call.libatomic(operation);
    } else {
        // The checking variants of _FORTIFY_SOURCE take the same arguments first.
        let plain = name.strip_prefix("__").and_then(|n| n.strip_suffix("_chk"));
        let (name, checked) = (plain.unwrap_or(&name), plain.is_some());
        let first = call.found.len();
        let Call { ir, call, found } = call.library(name, checked);
        filled_buffers::of_call(ir, call, name, checked, found);
        crate::library_arguments::of_call(ir, call, name, checked, found);
        crate::stream_locks::of_call(ir, call, name, checked, &mut found[first..]);
        if !checked {
            descriptors::of_call(ir, call, name, found);
            lock_lifetime::of_call(call, name, found);
            crate::variable_lifetime::of_call(ir, call, name, found);
        }
    }
}

/// Stands for the position that `strtok` keeps between its calls: one variable in a linked program.
fn strtok_position(ir: &Ir) -> Value {
    let name = c"strtok_saved_position";
    llvm!({
        let known = LLVMGetNamedGlobal(ir.module, name.as_ptr());
        if !known.is_null() {
            return known;
        }
        let position = LLVMAddGlobal(ir.module, ir.ptr, name.as_ptr());
        LLVMSetLinkage(position, llvm_sys::LLVMLinkage::LLVMWeakAnyLinkage);
        LLVMSetVisibility(position, llvm_sys::LLVMVisibility::LLVMHiddenVisibility);
        LLVMSetInitializer(position, LLVMConstNull(ir.ptr));
        position
    })
}

struct Call<'a> {
    ir: &'a Ir,
    call: Value,
    found: &'a mut Vec<Statement>,
}

impl Call<'_> {
    fn argument(&self, n: u32) -> Value {
        operand(self.call, n)
    }

    /// Whether the arguments begin as the shape says: `p` pointer, `n` 64-bit, `i` 32-bit integer.
    fn shaped(&self, shape: &str) -> bool {
        ir::argument_count(self.call) as usize >= shape.len()
            && shape.bytes().zip(0..).all(|(kind, n)| match kind {
                b'p' => is_plain_pointer(self.argument(n)),
                b'n' => is_integer(self.argument(n), 64),
                _ => is_integer(self.argument(n), 32),
            })
    }

    fn add(&mut self, kind: SiteKind, pointer: Value, extent: Extent, flags: u8) {
        if extent != Extent::Bytes(0) && is_plain_pointer(pointer) {
            let align = llvm!(crate::shim::dh_known_alignment(pointer, self.call));
            self.found.push(Statement {
                flags,
                align,
                ..Statement::access(self.call, kind, pointer, extent)
            });
        }
    }

    fn read(&mut self, n: u32, extent: Extent) {
        self.add(SiteKind::Read, self.argument(n), extent, 0);
    }

    fn write(&mut self, n: u32, extent: Extent) {
        self.add(SiteKind::Write, self.argument(n), extent, 0);
    }

    /// As many bytes as argument `n` says.
    fn bytes(&self, n: u32) -> Extent {
        let length = self.argument(n);
        match constant(length) {
            Some(c) if c <= u32::MAX.into() => Extent::Bytes(c as u32),
            _ => Extent::Dynamic(length),
        }
    }

    /// Reads the strings of the first two arguments as far as they are compared.
    fn compares(&mut self, measure: Measure, limit: Option<u32>) {
        for (own, other) in [(0, 1), (1, 0)] {
            let limit = limit.map(|n| self.argument(n));
            self.read(own, measured::compared(self.ir, measure, self.argument(other), limit));
        }
    }

    /// A string, or as many of its bytes as argument `limit` says.
    fn string_at_most(&self, limit: u32) -> Extent {
        measured::string(self.ir, Some(self.argument(limit)))
    }

    /// A rule whose operand is the address in argument `n`.
    fn beside(&self, measure: Measure, n: u32) -> Extent {
        Extent::Measured(measure, self.ir.address(self.argument(n)))
    }

    /// As many wide characters as argument `n` says.
    fn wide(&self, n: u32) -> Extent {
        Extent::Dynamic(self.ir.multiply(self.argument(n), self.ir.int(size_of::<char>() as u64)))
    }

    /// The checked part of a mapping that is removed. A reservation can have gigabytes, and the check costs memory for each byte.
    fn start_of_mapping(&self) -> Extent {
        const MOST: u64 = 256 << 10;
        let (ir, length) = (self.ir, self.argument(1));
        ir.position(self.call, self.call);
        let is_large = ir.compare(LLVMIntPredicate::LLVMIntUGE, length, ir.int(MOST));
        Extent::Dynamic(ir.select(is_large, ir.int(MOST), length))
    }

    /// Items of a size: as many bytes; none if they are fewer than `least`.
    fn items(&self, count: u32, size: u32, least: u64) -> Value {
        let (ir, number) = (self.ir, self.argument(count));
        ir.position(self.call, self.call);
        let enough = ir.compare(LLVMIntPredicate::LLVMIntUGE, number, ir.int(least));
        ir.select(enough, ir.multiply(number, self.argument(size)), ir.int(0))
    }

    fn library(mut self, name: &str, checked: bool) -> Self {
        use Extent::{Appended, CString, CopyOf, Measured};
        let (ir, name) = (self.ir, name.trim_start_matches("__isoc99_").trim_start_matches("__isoc23_"));
        ir.position(self.call, self.call);
        match name {
            "memcpy" | "memmove" | "mempcpy" if self.shaped("ppn") => {
                self.read(1, self.bytes(2));
                self.write(0, self.bytes(2));
            }
            "memset" | "memset_explicit" if self.shaped("pin") => self.write(0, self.bytes(2)),
            "bzero" | "explicit_bzero" if self.shaped("pn") => self.write(0, self.bytes(1)),
            "dh_block_freed" if self.shaped("pn") => {
                self.add(SiteKind::Free, self.argument(0), Extent::Dynamic(self.argument(1)), 0);
            }
            "munmap" if self.shaped("pn") => self.add(SiteKind::Free, self.argument(0), self.start_of_mapping(), 0),
            "bcopy" if self.shaped("ppn") => {
                self.read(0, self.bytes(2));
                self.write(1, self.bytes(2));
            }
            "wmemcpy" | "wmemmove" | "wmempcpy" if self.shaped("ppn") => {
                self.read(1, self.wide(2));
                self.write(0, self.wide(2));
            }
            "getentropy" | "arc4random_buf" if self.shaped("pn") => self.write(0, self.bytes(1)),
            "wcsncpy" | "wcpncpy" if self.shaped("ppn") => self.write(0, self.wide(2)),
            "wmemset" if self.shaped("pin") => self.write(0, self.wide(2)),
            "wcslen" | "wcsrchr" | "wcsdup" if self.shaped("p") => self.read(0, Measured(Measure::WideString, ir.int(0))),
            "wcscpy" | "wcpcpy" | "wcscat" if self.shaped("pp") => self.read(1, Measured(Measure::WideString, ir.int(0))),
            "strnlen" | "strndup" | "__strndup" if self.shaped("pn") => self.read(0, self.string_at_most(1)),
            "strtol" | "strtoul" | "strtoll" | "strtoull" | "strtoimax" | "strtoumax" if self.shaped("ppi") => {
                self.read(0, Measured(Measure::Number, ir.widen(self.argument(2))));
            }
            "atoi" | "atol" | "atoll" if self.shaped("p") => self.read(0, Measured(Measure::Number, ir.int(10))),
            "atof" | "strtod" | "strtof" | "strtold" if self.shaped("p") => {
                self.read(0, Measured(Measure::Number, ir.int(deadheat_wire::measure::FRACTION)));
            }
            "sscanf" | "vsscanf" | "puts" | "fputs" | "fputs_unlocked" if self.shaped("p") => self.read(0, CString),
            "strspn" if self.shaped("pp") => self.read(0, self.beside(Measure::Span, 1)),
            "strcspn" | "strpbrk" if self.shaped("pp") => self.read(0, self.beside(Measure::ComplementSpan, 1)),
            "strstr" if self.shaped("pp") => {
                self.read(0, self.beside(Measure::UntilSubstring, 1));
                self.read(1, CString);
            }
            "strcasestr" if self.shaped("pp") => {
                self.read(0, self.beside(Measure::UntilSubstringIgnoringCase, 1));
                self.read(1, CString);
            }
            "strcasecmp" if self.shaped("pp") => self.compares(Measure::ComparedIgnoringCase, None),
            "strncasecmp" if self.shaped("ppn") => self.compares(Measure::ComparedIgnoringCase, Some(2)),
            "strncat" if self.shaped("ppn") => {
                self.read(0, CString);
                self.read(1, self.string_at_most(2));
                let end = ir.offset(self.argument(0), crate::plain_body::string_length(ir, self.argument(0)));
                let added = crate::plain_body::bounded_length(ir, self.argument(1), self.argument(2));
                self.add(SiteKind::Write, end, Extent::Dynamic(ir.add(added, ir.int(1))), 0);
            }
            "strtok" if self.shaped("pp") => {
                self.add(SiteKind::Write, strtok_position(ir), Extent::Bytes(8), 0);
                self.write(0, self.beside(Measure::TokenEnd, 1));
            }
            "strtok_r" | "__strtok_r" if self.shaped("ppp") => self.write(2, Extent::Bytes(8)),
            "strsep" | "__strsep_g" if self.shaped("pp") => self.read(0, Extent::Bytes(8)),
            "fwrite" | "fwrite_unlocked" if self.shaped("pnnp") => self.read(0, Extent::Dynamic(self.items(2, 1, 1))),
            "qsort" | "qsort_r" if self.shaped("pnnp") => self.write(0, Extent::Dynamic(self.items(1, 2, 2))),
            "write" | "pwrite" | "pwrite64" | "send" | "sendto" if self.shaped("ipn") => {
                let (descriptor, length) = (self.argument(0), self.argument(2));
                self.add(SiteKind::Read, self.argument(1), Extent::Sent { descriptor, length }, FLAG_INEXACT);
            }
            "writev" | "pwritev" | "pwritev64" if self.shaped("ipi") => {
                let operand = measured::packed(ir, self.argument(0), 32, self.argument(2));
                self.read(1, Measured(Measure::Gathered, operand));
            }
            "sendmsg" if self.shaped("ipi") => {
                let operand = measured::packed(ir, self.argument(0), 32, ir.int(0));
                self.read(1, Measured(Measure::GatheredMessage, operand));
            }
            "getline" if self.shaped("ppp") => {
                self.read(0, Extent::Bytes(8));
                self.read(1, Extent::Bytes(8));
            }
            "getdelim" | "__getdelim" if self.shaped("ppip") => {
                self.read(0, Extent::Bytes(8));
                self.read(1, Extent::Bytes(8));
            }
            "localtime_r" | "gmtime_r" if self.shaped("pp") => self.read(0, Extent::Bytes(8)),
            "nanosleep" if self.shaped("p") => self.read(0, Extent::Bytes(16)),
            // Before the thread begins.
            "pthread_create" if !checked && self.shaped("pp") => self.write(0, Extent::Bytes(8)),
            "memcmp" | "bcmp" if self.shaped("ppn") => {
                // LLVM makes it of `strcmp` and `strncmp` with a constant, which stop at the first difference.
                if (0..2).any(|n| llvm!(crate::shim::dh_is_constant_data(self.argument(n))) != 0) {
                    self.compares(Measure::Compared, Some(2));
                } else {
                    self.read(0, self.bytes(2));
                    self.read(1, self.bytes(2));
                }
            }
            "memchr" if self.shaped("pin") => {
                self.read(0, measured::until(ir, Measure::UntilByte, self.argument(1), Some(self.argument(2))));
            }
            "rawmemchr" if self.shaped("pi") => self.read(0, measured::until(ir, Measure::UntilByte, self.argument(1), None)),
            "strlen" | "strdup" | "__strdup" if self.shaped("p") => self.read(0, CString),
            "strrchr" if self.shaped("pi") => self.read(0, CString),
            "strchr" | "strchrnul" if self.shaped("pi") => {
                self.read(0, measured::until(ir, Measure::StringUntilByte, self.argument(1), None));
            }
            "strcmp" | "strcoll" | "strverscmp" if self.shaped("pp") => self.compares(Measure::Compared, None),
            "strncmp" if self.shaped("ppn") => self.compares(Measure::Compared, Some(2)),
            "strcpy" | "stpcpy" if self.shaped("pp") => {
                self.read(1, CString);
                self.write(0, CopyOf(self.argument(1)));
            }
            "strncpy" | "stpncpy" if self.shaped("ppn") => {
                self.read(1, self.string_at_most(2));
                self.write(0, self.bytes(2));
            }
            "strlcpy" | "strlcat" if self.shaped("ppn") => {
                self.read(1, CString);
                self.ir.position(self.call, self.call);
                let kept = match name {
                    "strlcat" => crate::plain_body::bounded_length(self.ir, self.argument(0), self.argument(2)),
                    _ => self.ir.int(0),
                };
                let room = self.ir.add(self.argument(2), self.ir.multiply(kept, self.ir.int(u64::MAX)));
                let end = self.ir.offset(self.argument(0), kept);
                let written = measured::minimum(ir, room, crate::plain_body::string_size(ir, self.argument(1)));
                self.add(SiteKind::Write, end, Extent::Dynamic(written), 0);
            }
            "strcat" if self.shaped("pp") => {
                self.read(0, CString);
                self.read(1, CString);
                self.write(0, Appended(self.argument(1)));
            }
            "free" | "cfree" | "free_sized" | "free_aligned_sized" | "realloc" | "reallocarray" if self.shaped("p") => {
                self.add(SiteKind::Free, self.argument(0), Extent::None, 0);
            }
            _ if (name.starts_with("_ZdlPv") || name.starts_with("_ZdaPv")) && self.shaped("p") => {
                self.add(SiteKind::Free, self.argument(0), Extent::None, 0);
            }
            _ => {}
        }
        self
    }

    fn intrinsic(mut self, name: &str) {
        let family = name.split(".p0").next().unwrap_or(name);
        match family {
            "memcpy" | "memmove" | "memcpy.inline" => {
                let volatile = self.volatile(3);
                self.add(SiteKind::Read, self.argument(1), self.bytes(2), volatile);
                self.add(SiteKind::Write, self.argument(0), self.bytes(2), volatile);
            }
            "memset" | "memset.inline" => {
                let volatile = self.volatile(3);
                self.add(SiteKind::Write, self.argument(0), self.bytes(2), volatile);
            }
            _ => self.masked(family),
        }
    }

    fn volatile(&self, n: u32) -> u8 {
        if constant(self.argument(n)) == Some(1) {
            FLAG_VOLATILE
        } else {
            0
        }
    }

    /// Masked vector intrinsics claim all lanes, inexactly.
    fn masked(mut self, name: &str) {
        let Some(operation) = name.strip_prefix("masked.") else {
            return;
        };
        let result = ir::type_of(self.call);
        let operation = operation.split('.').next().unwrap_or_default();
        // Before LLVM 22 an alignment comes before the mask.
        let last = ir::argument_count(self.call) - 1;
        match operation {
            "load" | "expandload" => {
                let size = self.ir.store_size(result) as u32;
                self.add(SiteKind::Read, self.argument(0), Extent::Bytes(size), FLAG_INEXACT);
            }
            "store" | "compressstore" => {
                let size = self.ir.store_size(ir::type_of(self.argument(0))) as u32;
                self.add(SiteKind::Write, self.argument(1), Extent::Bytes(size), FLAG_INEXACT);
            }
            "gather" => self.lanes(SiteKind::Read, self.argument(0), result, self.argument(last - 1)),
            "scatter" => {
                let vector = ir::type_of(self.argument(0));
                self.lanes(SiteKind::Write, self.argument(1), vector, self.argument(last));
            }
            _ => {}
        }
    }

    /// Lanes at addresses of their own; those that a constant mask has are exact.
    fn lanes(&mut self, kind: SiteKind, pointers: Value, vector: ir::Type, mask: Value) {
        let (count, size) = llvm!((
            LLVMGetVectorSize(vector),
            self.ir.store_size(LLVMGetElementType(vector)) as u32
        ));
        self.ir.position(self.call, self.call);
        for lane in 0..count {
            let flags = match llvm!({
                let known = !LLVMIsAConstant(mask).is_null();
                known.then(|| LLVMGetAggregateElement(mask, lane))
            }) {
                Some(set) if !set.is_null() && constant(set) == Some(1) => 0,
                Some(set) if !set.is_null() && constant(set) == Some(0) => continue,
                _ => FLAG_INEXACT,
            };
            let index = self.ir.int(lane.into());
            let pointer = llvm!(LLVMBuildExtractElement(self.ir.builder, pointers, index, c"".as_ptr()));
            self.ir.ours(pointer);
            self.add(kind, pointer, Extent::Bytes(size), flags);
        }
    }

    fn libatomic(mut self, operation: &str) {
        // `name_N` works on N bytes; without N the first argument is the size and operands are in memory.
        let (name, sized) = match operation.rsplit_once('_') {
            Some((name, n)) if matches!(n, "1" | "2" | "4" | "8" | "16") => (name, n.parse().ok()),
            _ => (operation, None),
        };
        let count = ir::argument_count(self.call);
        let first = u32::from(sized.is_none());
        if count < first + 2 || !is_plain_pointer(self.argument(first)) {
            return;
        }
        let extent = match sized {
            Some(n) => Extent::Bytes(n),
            None => self.bytes(0),
        };
        let kind = match name {
            "load" => SiteKind::AtomicLoad,
            "store" => SiteKind::AtomicStore,
            "exchange" => SiteKind::AtomicUpdate,
            "compare_exchange" if count >= first + 5 => SiteKind::AtomicCompareExchange,
            _ if sized.is_some() && (name.starts_with("fetch_") || name.ends_with("_fetch")) => SiteKind::AtomicUpdate,
            _ => return,
        };
        let order_at = if kind == SiteKind::AtomicCompareExchange {
            count - 2
        } else {
            count - 1
        };
        let order = |n| {
            constant(self.argument(n)).map_or(MemoryOrder::SequentiallyConsistent, |c| MemoryOrder::from_u8(c as u8))
        };
        let site = Statement {
            order: order(order_at),
            failure_order: order(count - 1),
            ..Statement::access(self.call, kind, self.argument(first), extent)
        };
        // The operands that lie in memory are read and written plainly.
        match (kind, sized) {
            (SiteKind::AtomicLoad, None) => self.write(2, extent),
            (SiteKind::AtomicStore, None) => self.read(2, extent),
            (SiteKind::AtomicUpdate, None) => {
                self.read(2, extent);
                self.write(3, extent);
            }
            (SiteKind::AtomicCompareExchange, _) => {
                self.add(SiteKind::ReadWrite, self.argument(first + 1), extent, FLAG_INEXACT);
                if sized.is_none() {
                    self.read(first + 2, extent);
                }
            }
            _ => {}
        }
        self.found.push(site);
        if kind == SiteKind::AtomicCompareExchange && ir::is_any_integer(self.call) {
            self.found.extend(result_of(&site));
        }
    }
}
