//! Instruments calls that may pass symbolic input to code without bitcode, where it is not tracked. The runtime counts them by name.
//!
//! An instrumented callee clears its name from the slots that pass call data, so a name that is still there after the call belongs to
//! uninstrumented code.

use super::builder::Concolic;
use super::origin::{self, Origin};
use super::slots;
use crate::ir::{self, Value, llvm};
use crate::shim;
use llvm_sys::LLVMIntPredicate::LLVMIntNE;
use llvm_sys::core::*;

/// C functions that interpret no input for the program: they print, allocate, wait, open by name, or only write to their
/// pointer arguments. A family ends in `*`.
const C_OPAQUE_INPUT_SINKS: &str = "printf vprintf fprintf vfprintf dprintf __printf_chk __fprintf_chk __vfprintf_chk puts fputs* putc* fputc* \
    fwrite* fflush* perror err errx warn warnx error syslog __assert* argp_error argp_failure argp_usage argp_state_help \
    write writev pwrite* send* read readv pread* recv* __read_chk getrandom accept* poll ppoll select epoll_* pipe* \
    malloc calloc free aligned_alloc posix_memalign mmap* munmap mprotect madvise exit _exit _Exit abort \
    open* fopen* fdopen freopen* close* fclose access stat* lstat* fstat* unlink mkdir fseek* setvbuf getcwd readlink \
    chmod chown utime* rename remove rmdir \
    pthread_* sem_* mtx_* cnd_* thrd_* tss_* sched_* sig* syscall sleep usleep nanosleep clock_* time gettimeofday \
    srand srandom rand_r getrlimit* getrusage *setjmp *longjmp __longjmp_chk deadheat_* dh_* __cxa_* _Unwind_* \
    _Zn* _Zd* _ZNSo*";
/// Parts of the symbols of C++ library functions that interpret no input for the program, so that no symbolic input is lost in them.
const CXX_OPAQUE_INPUT_SINKS: &str = "_Rb_tree _List_node _Prime_rehash __next_prime _Hash_bytes __hash_memory 6locale 8ios_base 9use_facet \
    9has_facet __throw_ _error 9exception invalid_argument out_of_range 6thread __thread_struct condition_variable 5mutex \
    future __assoc_sub_state 6chrono 13basic_ostream __basic_file _M_widen_init __shared_weak_count 9to_string __atomic_ \
    9basic_iosI 14basic_ifstreamI 14basic_ofstreamI 13basic_fstreamI";

fn never_interprets_input(name: &str) -> bool {
    let matches = |known: &str| match (known.strip_suffix('*'), known.strip_prefix('*')) {
        (Some(start), _) => name.starts_with(start),
        (_, Some(end)) => name.ends_with(end),
        _ => known == name,
    };
    let is_cxx_library = ["_ZNSt", "_ZNKSt", "_ZSt"].iter().any(|p| name.starts_with(p));
    C_OPAQUE_INPUT_SINKS.split(' ').any(matches)
        || is_cxx_library && CXX_OPAQUE_INPUT_SINKS.split(' ').any(|part| name.contains(part))
}

impl Concolic<'_> {
    /// Whether a call may pass symbolic input to code that does not track it. `callee` is an external function, or empty for an indirect
    /// call.
    pub fn may_lose_input(&self, caller: &str, callee: &str) -> bool {
        if super::calls::is_model(caller) {
            return false;
        }
        match callee {
            "" => self.origin != Origin::Library && !origin::is_rust_symbol(caller),
            _ => !origin::is_rust_symbol(callee) && !never_interprets_input(callee),
        }
    }

    /// Emits a test of whether the n-th argument of a call points to symbolic input. Behind a C++ reference, the first word is followed
    /// too, which finds the text of a string or a vector.
    pub fn points_to_input(&self, call: Value, n: u32) -> Option<Value> {
        let pointer = ir::operand(call, n);
        let attribute = |name: &str| {
            let kind = llvm!(LLVMGetEnumAttributeKindForName(name.as_ptr().cast(), name.len()));
            Some(llvm!(LLVMGetCallSiteEnumAttribute(call, n + 1, kind))).filter(|found| !found.is_null())
        };
        let is_code = llvm!(!LLVMIsAConstantPointerNull(pointer).is_null() || !LLVMIsAFunction(pointer).is_null());
        if !ir::is_plain_pointer(pointer) || is_code || attribute("sret").is_some() {
            return None;
        }
        let has_expression = |address: Value, size: u64| {
            let tags = self.tags(llvm!(LLVMBuildFreeze(self.ir.builder, address, c"".as_ptr())), size);
            let constant = |n| llvm!(LLVMConstInt(ir::type_of(tags), n, 0));
            self.ir
                .compare(LLVMIntNE, self.ir.and(tags, constant(0x0101)), constant(0))
        };
        if attribute("dereferenceable").is_some_and(|bytes| llvm!(LLVMGetEnumAttributeValue(bytes)) >= 16) {
            let first = self.ir.load(self.ir.ptr, pointer, 1);
            return Some(self.ir.or(has_expression(pointer, 2), has_expression(first, 2)));
        }
        let tag = self.tags(llvm!(LLVMBuildFreeze(self.ir.builder, pointer, c"".as_ptr())), 1);
        Some(llvm!(LLVMBuildTrunc(
            self.ir.builder,
            tag,
            LLVMInt1TypeInContext(self.ir.context),
            c"".as_ptr()
        )))
    }

    /// Emits code after a call that lets the runtime count it if the callee was uninstrumented. `given` is true if the call got symbolic
    /// input.
    pub fn count_foreign(&self, call: Value, callee: Value, name: Value, given: Value) {
        let point = llvm!(shim::dh_result_point(call));
        if point.is_null() {
            return;
        }
        self.position(point);
        self.guarded(given, point, || {
            let slot = self.slots.at(self.ir, slots::CALLEE);
            self.call("dh_sym_called", self.ir.void, &[slot, callee, name]);
        });
    }
}
