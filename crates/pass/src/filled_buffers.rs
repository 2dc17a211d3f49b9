//! Memory that a call of the C library writes if it succeeds: how much, if anything, its result tells. So the site stands
//! behind the call, where the result is known; the call has made the access by then, and does nothing after it that
//! others could be ordered by. What a call reads (`write`, `send`) has no such site: whoever gets the data comes after it.

use crate::ir::{self, Ir, Value, constant, is_integer, is_plain_pointer, llvm, operand};
use crate::library_results::{LOOK_UPS, WRITTEN, row};
use crate::measured;
use crate::statement::{Extent, Statement};
use deadheat_model::SiteKind;
use deadheat_wire::measure::Measure;
use llvm_sys::LLVMIntPredicate::{LLVMIntEQ, LLVMIntNE, LLVMIntSGT};
use llvm_sys::core::*;
use llvm_sys::prelude::LLVMUseRef;
use llvm_sys::{LLVMAtomicOrdering, LLVMOpcode};

/// Bytes of structures that calls fill in.
const TIME: u64 = 16;
const BROKEN_DOWN_TIME: u64 = 56;
const FILE_STATUS: u64 = 144;
const POINTER: u64 = 8;
const EPOLL_EVENT: u64 = 12;
const TIME_TEXT: u64 = 26;
const WIDE_CHARACTER: u64 = 4;

/// Adds the statements for what a call of this function writes; `checked`: it is the variant of _FORTIFY_SOURCE, whose
/// arguments may stand elsewhere.
pub fn of_call(ir: &Ir, call: Value, name: &str, checked: bool, found: &mut Vec<Statement>) {
    let Some(before) = behind(call) else { return };
    let filled = Filled {
        ir,
        call,
        before,
        found,
    };
    filled.library(name, checked);
}

/// The instruction that comes next where the call returns, if none comes there from elsewhere.
fn behind(call: Value) -> Option<Value> {
    llvm!({
        if LLVMIsAInvokeInst(call).is_null() {
            let next = LLVMGetNextInstruction(call);
            return (!next.is_null() && LLVMIsATerminatorInst(call).is_null()).then_some(next);
        }
        let block = LLVMGetNormalDest(call);
        let first_use = LLVMGetFirstUse(LLVMBasicBlockAsValue(block));
        let alone = !first_use.is_null() && LLVMGetNextUse(first_use).is_null();
        let mut instructions = ir::instructions(block).into_iter();
        instructions.find(|i| alone && LLVMIsAPHINode(*i).is_null())
    })
}

/// Whether all that is done with a pointer is to compare it and to store it by a relaxed atomic store.
fn is_published_relaxed(pointer: Value) -> bool {
    let some = |link: LLVMUseRef| (!link.is_null()).then_some(link);
    let uses = std::iter::successors(some(llvm!(LLVMGetFirstUse(pointer))), |link| {
        some(llvm!(LLVMGetNextUse(*link)))
    });
    let users = uses.map(|link| llvm!(LLVMGetUser(link)));
    let mut users = users
        .filter(|user| ir::opcode(*user) != LLVMOpcode::LLVMICmp)
        .peekable();
    users.peek().is_some()
        && users.all(|user| match ir::opcode(user) {
            LLVMOpcode::LLVMPtrToInt => is_published_relaxed(user),
            LLVMOpcode::LLVMStore => {
                operand(user, 0) == pointer
                    && llvm!(LLVMGetOrdering(user)) == LLVMAtomicOrdering::LLVMAtomicOrderingMonotonic
            }
            _ => false,
        })
}

struct Filled<'a> {
    ir: &'a Ir,
    call: Value,
    before: Value,
    found: &'a mut Vec<Statement>,
}

impl Filled<'_> {
    fn argument(&self, n: u32) -> Value {
        operand(self.call, n)
    }

    /// Whether the arguments begin as the shape says (`p` pointer, `n` 64-bit, `i` 32-bit integer), and the result is
    /// the last of it.
    fn shaped(&self, arguments: &str, result: char) -> bool {
        let is = |value: Value, kind: u8| match kind {
            b'p' => is_plain_pointer(value),
            b'n' => is_integer(value, 64),
            _ => is_integer(value, 32),
        };
        ir::argument_count(self.call) as usize >= arguments.len()
            && arguments.bytes().zip(0..).all(|(kind, n)| is(self.argument(n), kind))
            && is(self.call, result as u8)
    }

    fn access(&mut self, kind: SiteKind, pointer: Value, extent: Extent) {
        if is_plain_pointer(pointer) {
            self.found.push(Statement {
                before: self.before,
                ..Statement::access(self.call, kind, pointer, extent)
            });
        }
    }

    fn write(&mut self, pointer: Value, length: Value) {
        if constant(length) != Some(0) {
            self.access(SiteKind::Write, pointer, Extent::Dynamic(length));
        }
    }

    /// The result if it is positive, and else 0, with 64 bits.
    fn count(&self) -> Value {
        self.ir.position(self.before, self.call);
        let zero = llvm!(LLVMConstNull(LLVMTypeOf(self.call)));
        self.if_so(self.ir.compare(LLVMIntSGT, self.call, zero), self.ir.widen(self.call))
    }

    /// The string at argument `n`, if that is the result.
    fn string_if_given_back(&mut self, n: u32) {
        self.ir.position(self.before, self.call);
        let same = self.ir.compare(LLVMIntEQ, self.call, self.argument(n));
        let extent = measured::string(self.ir, Some(self.if_so(same, self.ir.int(u64::MAX))));
        self.access(SiteKind::Write, self.argument(n), extent);
    }

    /// The text that was printed into the first argument, with its terminator. Argument `room` may limit it.
    fn printed(&mut self, room: Option<u32>) {
        let length = self.ir.add(self.count(), self.ir.int(1));
        let length = room.map_or(length, |n| measured::minimum(self.ir, length, self.argument(n)));
        self.write(self.argument(0), length);
    }

    /// An integer of this size at argument `n`, unless that is null or the condition fails.
    fn optional(&mut self, n: u32, bytes: u64, condition: Value) {
        let is_given = self.ir.compare(LLVMIntNE, self.argument(n), llvm!(LLVMConstNull(self.ir.ptr)));
        let length = self.if_so(self.ir.and(is_given, condition), self.ir.int(bytes));
        self.write(self.argument(n), length);
    }

    /// The status at argument `n` of a child that the call has waited for.
    fn child_status(&mut self, n: u32) {
        let has_child = self.ir.compare(LLVMIntNE, self.count(), self.ir.int(0));
        self.optional(n, 4, has_child);
    }

    /// The C library's own variable that the result points to.
    fn static_result(&mut self, bytes: u64) {
        self.ir.position(self.before, self.call);
        let any = self.ir.compare(LLVMIntNE, self.call, llvm!(LLVMConstNull(self.ir.ptr)));
        self.write(self.call, self.if_so(any, self.ir.int(bytes)));
    }

    /// So many bytes if the condition holds, else none.
    fn if_so(&self, condition: Value, bytes: Value) -> Value {
        self.ir.select(condition, bytes, self.ir.int(0))
    }

    /// So many items as the result says, if it is positive.
    fn counted(&mut self, n: u32, item: Option<Value>) {
        let count = self.count();
        self.write(self.argument(n), item.map_or(count, |size| self.ir.multiply(count, size)));
    }

    /// What was received. With `MSG_TRUNC` in argument `flags`, the result can exceed the room, and a stream's data is thrown away.
    fn received(&mut self, measure: Measure, room: Option<u32>, flags: u32) {
        const MSG_TRUNC: i32 = 0x20;
        let (ir, count) = (self.ir, self.count());
        let count = room.map_or(count, |n| measured::minimum(ir, count, self.argument(n)));
        let truncates = ir.compare(LLVMIntNE, ir.and(self.argument(flags), ir.int32(MSG_TRUNC)), ir.int32(0));
        let descriptor = self.if_so(truncates, ir.add(ir.widen(self.argument(0)), ir.int(1)));
        let operand = measured::packed(ir, descriptor, 32, count);
        self.access(SiteKind::Write, self.argument(1), Extent::Measured(measure, operand));
    }

    /// So many bytes if the result is zero.
    fn if_zero(&mut self, n: u32, bytes: u64) {
        self.ir.position(self.before, self.call);
        let zero = llvm!(LLVMConstNull(LLVMTypeOf(self.call)));
        let fine = self.ir.compare(LLVMIntEQ, self.call, zero);
        let length = self.if_so(fine, self.ir.int(bytes));
        self.write(self.argument(n), length);
    }

    /// So many bytes if the result is the argument, which is no null pointer.
    fn if_given_back(&mut self, n: u32, bytes: u64) {
        self.ir.position(self.before, self.call);
        let null = llvm!(LLVMConstNull(LLVMTypeOf(self.call)));
        let same = self.ir.compare(LLVMIntEQ, self.call, self.argument(n));
        let fine = self.ir.compare(LLVMIntNE, self.call, null);
        let both = self.ir.and(same, fine);
        let length = self.if_so(both, self.ir.int(bytes));
        self.write(self.argument(n), length);
    }

    /// So many bytes if the result is no null pointer.
    fn if_not_null(&mut self, n: u32, bytes: u64) {
        self.ir.position(self.before, self.call);
        let any = self.ir.compare(LLVMIntNE, self.call, llvm!(LLVMConstNull(self.ir.ptr)));
        let length = self.if_so(any, self.ir.int(bytes));
        self.write(self.argument(n), length);
    }

    /// The line that the first argument points to, with its end.
    fn line(&mut self) {
        self.ir.position(self.before, self.call);
        let any = self.ir.compare(LLVMIntSGT, self.call, self.ir.int(0));
        let length = self.if_so(any, self.ir.add(self.call, self.ir.int(1)));
        let line = self.ir.load(self.ir.ptr, self.argument(0), 1);
        self.write(line, length);
        self.if_changed(0);
        self.if_changed(1);
    }

    /// The word that argument `n` points to, before the call and after it. A null pointer gives the same word twice.
    fn word_around(&self, n: u32) -> [Value; 2] {
        let (ir, pointer) = (self.ir, self.argument(n));
        ir.position(self.call, self.call);
        let is_null = ir.compare(LLVMIntEQ, pointer, llvm!(LLVMConstNull(ir.ptr)));
        let readable = ir.select(is_null, llvm!(LLVMGetCalledValue(self.call)), pointer);
        let before = ir.load(ir.i64, readable, 1);
        ir.position(self.before, self.call);
        [before, ir.load(ir.i64, readable, 1)]
    }

    /// The word that argument `n` points to, if the call has changed it. Returns its value before and after.
    fn if_changed(&mut self, n: u32) -> [Value; 2] {
        let [before, after] = self.word_around(n);
        self.write(self.argument(n), self.if_so(self.ir.compare(LLVMIntNE, before, after), self.ir.int(POINTER)));
        [before, after]
    }

    /// The bytes that `iconv` has converted from and to, and the positions and counts that it has moved.
    fn recoded(&mut self) {
        for (n, kind) in [(1, SiteKind::Read), (3, SiteKind::Write)] {
            let [start, end] = self.if_changed(n);
            let length = self.ir.add(end, self.ir.multiply(start, self.ir.int(u64::MAX)));
            self.access(kind, self.ir.pointer(start, 0), Extent::Dynamic(length));
            self.if_changed(n + 1);
        }
    }

    /// As many items of this size as the result says at the first argument, unless that is null. Argument `room` may limit them.
    fn counted_if_given(&mut self, item: u64, room: Option<u32>) {
        let (ir, count) = (self.ir, self.count());
        let count = room.map_or(count, |n| measured::minimum(ir, count, self.argument(n)));
        let is_given = ir.compare(LLVMIntNE, self.argument(0), llvm!(LLVMConstNull(ir.ptr)));
        self.write(self.argument(0), self.if_so(is_given, ir.multiply(count, ir.int(item))));
    }

    /// A row of [`WRITTEN`].
    fn on_success(&mut self, written: &[(u32, u64)]) {
        let ir = self.ir;
        for &(n, bytes) in written {
            if n >= ir::argument_count(self.call) || !is_plain_pointer(self.argument(n)) {
                continue;
            }
            ir.position(self.before, self.call);
            let has_succeeded = ir.compare(LLVMIntEQ, self.call, ir.int32(0));
            match bytes {
                0 => {
                    let extent = measured::string(ir, Some(self.if_so(has_succeeded, ir.int(u64::MAX))));
                    self.access(SiteKind::Write, self.argument(n), extent);
                }
                _ => self.optional(n, bytes, has_succeeded),
            }
        }
    }

    /// An entry of this size that a function of [`LOOK_UPS`] has found, and the pointer to it.
    fn entry(&mut self, bytes: u64) {
        let ir = self.ir;
        ir.position(self.before, self.call);
        let is_found = ir.compare(LLVMIntEQ, ir.load(ir.ptr, self.argument(4), 1), self.argument(1));
        self.write(self.argument(1), self.if_so(is_found, ir.int(bytes)));
        self.write(self.argument(4), ir.int(POINTER));
    }

    /// The token that the result points to, if there is one, was read. Whether its end was written or was there is not known.
    fn token(&mut self) {
        self.ir.position(self.before, self.call);
        self.access(SiteKind::Read, self.call, measured::string(self.ir, None));
    }

    /// The terminator that was written over the delimiter after a token. It precedes the position that argument `n` points to.
    fn token_end(&mut self, n: u32) {
        let ir = self.ir;
        ir.position(self.before, self.call);
        let (null, next) = (llvm!(LLVMConstNull(ir.ptr)), ir.load(ir.ptr, self.argument(n), 1));
        let has_next = ir.and(ir.compare(LLVMIntNE, self.call, null), ir.compare(LLVMIntNE, next, null));
        // Without a token there is nothing to read, so the argument stands in.
        let end = ir.select(has_next, ir.offset(next, ir.int(u64::MAX)), self.argument(n));
        let byte = llvm!(LLVMInt8TypeInContext(LLVMGetTypeContext(ir.ptr)));
        let is_terminator = ir.compare(LLVMIntEQ, ir.load(byte, end, 1), llvm!(LLVMConstNull(byte)));
        let length = self.if_so(ir.and(has_next, is_terminator), ir.int(1));
        self.write(end, length);
    }

    /// Each argument from `first` on that was converted. It has as many bytes as `sizes` says, where 0 stands for a string.
    fn converted(&mut self, first: u32, sizes: &[u64]) {
        self.ir.position(self.before, self.call);
        for (n, size) in (first..ir::argument_count(self.call)).zip(sizes) {
            let more = llvm!(LLVMConstInt(LLVMTypeOf(self.call), u64::from(n - first), 1));
            let done = self.ir.compare(LLVMIntSGT, self.call, more);
            let extent = match size {
                0 => measured::string(self.ir, Some(self.if_so(done, self.ir.int(u64::MAX)))),
                size => Extent::Dynamic(self.if_so(done, self.ir.int(*size))),
            };
            self.access(SiteKind::Write, self.argument(n), extent);
        }
    }

    /// The arguments that the format of `scanf` in argument `n` has converted, if that is a constant.
    fn scanned(&mut self, n: u32) {
        let global = llvm!(LLVMIsAGlobalVariable(self.argument(n)));
        let is_constant = !global.is_null() && llvm!(LLVMIsGlobalConstant(global)) != 0;
        if let Some(format) = is_constant.then(|| ir::initial_string(global)).flatten() {
            self.converted(n + 1, &deadheat_wire::format::scanned_sizes(&format));
        }
    }

    /// A new block of as many items as the first argument says. Allocating writes it, but is watched only where it is
    /// published as it is, without order: elsewhere the statements that fill it in say the same, and each race would be told twice.
    fn allocated(&mut self, item: Option<Value>) {
        if !is_published_relaxed(self.call) {
            return;
        }
        self.ir.position(self.before, self.call);
        let any = self.ir.compare(LLVMIntNE, self.call, llvm!(LLVMConstNull(self.ir.ptr)));
        let count = self.argument(0);
        let length = self.if_so(any, item.map_or(count, |size| self.ir.multiply(count, size)));
        self.write(self.call, length);
    }

    fn library(mut self, name: &str, checked: bool) {
        match name {
            "malloc" | "_Znwm" | "_Znam" if self.shaped("n", 'p') => self.allocated(None),
            _ if name.ends_with("__rust_alloc") || name.ends_with("__rust_alloc_zeroed") => {
                if self.shaped("nn", 'p') {
                    self.allocated(None);
                }
            }
            "calloc" if self.shaped("nn", 'p') => self.allocated(Some(self.argument(1))),
            "read" | "pread" | "pread64" if self.shaped("ipn", 'n') => self.counted(1, None),
            "recv" | "recvfrom" if !checked && self.shaped("ipni", 'n') => self.received(Measure::Received, Some(2), 3),
            "recv" | "recvfrom" if checked && self.shaped("ipnni", 'n') => self.received(Measure::Received, Some(2), 4),
            "recvmsg" if self.shaped("ipi", 'n') => self.received(Measure::ScatteredMessage, None, 2),
            "readv" | "preadv" | "preadv64" if self.shaped("ipi", 'n') => {
                self.access(SiteKind::Write, self.argument(1), Extent::Measured(Measure::Scattered, self.count()));
            }
            "poll" | "ppoll" if self.shaped("pn", 'i') => {
                let is_ready = self.ir.compare(LLVMIntNE, self.count(), self.ir.int(0));
                let extent = Extent::Measured(Measure::PollResults, self.if_so(is_ready, self.argument(1)));
                self.access(SiteKind::Write, self.argument(0), extent);
            }
            "epoll_wait" | "epoll_pwait" if self.shaped("ipi", 'i') => self.counted(1, Some(self.ir.int(EPOLL_EVENT))),
            "wait" if self.shaped("p", 'i') => self.child_status(0),
            "waitpid" if self.shaped("ipi", 'i') => self.child_status(1),
            "socketpair" if self.shaped("iiip", 'i') => self.if_zero(3, 8),
            "sem_getvalue" if self.shaped("pp", 'i') => self.if_zero(1, 4),
            "sprintf" | "vsprintf" if self.shaped("p", 'i') => self.printed(None),
            "snprintf" | "vsnprintf" if self.shaped("pn", 'i') => self.printed(Some(1)),
            "localtime" | "gmtime" if self.shaped("p", 'p') => self.static_result(BROKEN_DOWN_TIME),
            "ctime" | "asctime" if self.shaped("p", 'p') => self.static_result(TIME_TEXT),
            "readlink" if self.shaped("ppn", 'n') => self.counted(1, None),
            "getrandom" if self.shaped("pni", 'n') => self.counted(0, None),
            "fread" | "fread_unlocked" if !checked && self.shaped("pnnp", 'n') => {
                self.counted(0, Some(self.argument(1)));
            }
            "fgets" | "fgets_unlocked" | "getcwd" | "gets" if self.shaped("p", 'p') => self.string_if_given_back(0),
            "strtok" if self.shaped("pp", 'p') => self.token(),
            "strtok_r" | "__strtok_r" if self.shaped("ppp", 'p') => {
                self.token();
                self.token_end(2);
            }
            "strsep" if self.shaped("pp", 'p') => {
                self.token();
                self.token_end(0);
                self.if_not_null(0, POINTER);
            }
            "strftime" if self.shaped("pnpp", 'n') => self.counted(0, None),
            "posix_memalign" if self.shaped("pnn", 'i') => self.if_zero(0, POINTER),
            "inet_pton" if self.shaped("ipp", 'i') => self.converted(2, &[4]),
            "realpath" if self.shaped("pp", 'p') => self.string_if_given_back(1),
            "strerror_r" if self.shaped("ipn", 'p') => self.string_if_given_back(1),
            "inet_ntop" if self.shaped("ipp", 'p') => self.string_if_given_back(2),
            "localtime_r" | "gmtime_r" if self.shaped("pp", 'p') => self.if_given_back(1, BROKEN_DOWN_TIME),
            "asctime_r" | "ctime_r" if self.shaped("pp", 'p') => self.string_if_given_back(1),
            "getline" if self.shaped("ppp", 'n') => self.line(),
            "getdelim" | "__getdelim" if self.shaped("ppip", 'n') => self.line(),
            "clock_gettime" | "clock_getres" if self.shaped("ip", 'i') => self.if_zero(1, TIME),
            "gettimeofday" if self.shaped("pp", 'i') => self.if_zero(0, TIME),
            "stat" | "lstat" | "stat64" | "lstat64" if self.shaped("pp", 'i') => self.if_zero(1, FILE_STATUS),
            "fstat" | "fstat64" if self.shaped("ip", 'i') => self.if_zero(1, FILE_STATUS),
            "pipe" if self.shaped("p", 'i') => self.if_zero(0, 8),
            "pipe2" if self.shaped("pi", 'i') => self.if_zero(0, 8),
            "getaddrinfo" if self.shaped("pppp", 'i') => self.if_zero(3, POINTER),
            "sscanf" | "__isoc99_sscanf" | "__isoc23_sscanf" | "fscanf" | "__isoc99_fscanf" | "__isoc23_fscanf"
                if self.shaped("pp", 'i') =>
            {
                self.scanned(1);
            }
            "scanf" | "__isoc99_scanf" | "__isoc23_scanf" if self.shaped("p", 'i') => self.scanned(0),
            "fread" if checked && self.shaped("pnnnp", 'n') => self.counted(0, Some(self.argument(2))),
            "readlinkat" if self.shaped("ippn", 'n') => self.counted(2, None),
            "backtrace" if self.shaped("pi", 'i') => self.counted(0, Some(self.ir.int(POINTER))),
            "wait3" if self.shaped("pip", 'i') => self.child_status(0),
            "wait4" if self.shaped("ipip", 'i') => self.child_status(1),
            "iconv" if self.shaped("ppppp", 'n') => self.recoded(),
            "mbstowcs" | "mbsrtowcs" if self.shaped("ppn", 'n') => self.counted_if_given(WIDE_CHARACTER, Some(2)),
            "wcstombs" | "wcsrtombs" | "strxfrm" if self.shaped("ppn", 'n') => self.counted_if_given(1, Some(2)),
            "wcrtomb" if self.shaped("pip", 'n') => self.counted_if_given(1, None),
            "wctomb" if self.shaped("pi", 'i') => self.counted_if_given(1, None),
            "swprintf" | "vswprintf" if self.shaped("pn", 'i') => self.counted_if_given(WIDE_CHARACTER, Some(1)),
            _ if let Some(written) = row(WRITTEN, name) && self.shaped("", 'i') => self.on_success(written),
            _ if let Some(bytes) = row(LOOK_UPS, name) && (self.shaped("ippnp", 'i') || self.shaped("pppnp", 'i')) => {
                self.entry(bytes);
            }
            _ => {}
        }
    }
}
