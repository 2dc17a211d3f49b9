//! Atomics, fences, loops, frees, library calls and inline assembly.

use deadheat_wire::object::{UNIT_ASSEMBLY_ACCESSES, UNIT_UNSEEN_ASSEMBLY};
use crate::support::{Language, build, expect};

const ALL: [&str; 2] = ["-O0", "-O1"];

#[test]
fn atomics_with_their_orders() {
    let source = "long a; int f(void) {\nreturn __atomic_load_n(&a, 2); }\nvoid g(void) {\n__atomic_store_n(&a, 1, 3);\n\
        __atomic_fetch_add(&a, 1, 0);\n__atomic_fetch_max(&a, 1, 4);\n__atomic_fetch_nand(&a, 1, 5); }";
    let expected = [
        "2 AtomicLoad 8 Acquire",
        "2 LoadResult",
        "4 AtomicStore 8 Release",
        "4 LoadResult",
        "5 AtomicUpdate 8 Relaxed",
        "5 LoadResult",
        "6 AtomicUpdate 8 AcquireRelease",
        "6 LoadResult",
        "7 AtomicUpdate 8 SequentiallyConsistent",
        "7 LoadResult",
    ];
    expect(&ALL, &[], source, &expected);
}

#[test]
fn compare_exchange_has_a_result() {
    let source = "int a; int f(int e) {\nreturn __atomic_compare_exchange_n(&a, &e, 1, 0, 4, 2); }";
    let expected = [
        "2 ExpectedValue",
        "2 AtomicCompareExchange 4 AcquireRelease/Acquire",
        "2 CompareExchangeResult",
    ];
    expect(&ALL, &[], source, &expected);
}

#[test]
fn calls_of_libatomic() {
    let source =
        "_Atomic struct s { char c[7]; long x; } a; struct s f(void) {\nreturn a; }\nvoid g(struct s v) {\na = v; }";
    let built = build(Language::C, &["-O1"], source);
    let found: Vec<_> = crate::support::statements(&built)
        .into_iter()
        .filter(|s| s.contains("Atomic"))
        .collect();
    assert_eq!(
        found,
        [
            "2 AtomicLoad 16 SequentiallyConsistent",
            "4 AtomicStore 16 SequentiallyConsistent"
        ]
    );
}

#[test]
fn a_signal_fence_is_a_relaxed_one() {
    let source = "void f(void) {\n__atomic_thread_fence(5);\n__atomic_signal_fence(5); }";
    expect(&ALL, &[], source, &["2 Fence SequentiallyConsistent", "3 Fence Relaxed"]);
}

#[test]
fn back_edges_of_uncounted_loops_only() {
    let source = "extern int go; int f(int *p, int n) { int s = 0;\nfor (int i = 0; i < n; i++) s += i * s;\n\
        while (!__atomic_load_n(&go, 0));\nreturn s; }";
    expect(&["-O1", "-O2"], &[], source, &["3 AtomicLoad 4 Relaxed", "3 LoadResult", "3 BackEdge"]);
}

#[test]
fn no_back_edges_of_scans_that_run_off_their_data() {
    let source = "long scan(int *a, long i, int p) {\nwhile (a[i] < p) i++;\nwhile (a[i] > p) i--;\nreturn i; }";
    expect(&["-O1", "-O2"], &[], source, &["2 Read 4", "3 Read 4"]);
}

#[test]
fn back_edges_of_bounded_waits() {
    let source = "extern volatile int go; int f(int n) {\nfor (int i = 0; i < n; i++)\nif (go) return 1;\nreturn 0; }";
    expect(&["-O1", "-O2"], &[], source, &["2 BackEdge", "3 Read 4 volatile"]);
}

#[test]
fn frees() {
    let source = "void free(void *); void *realloc(void *, unsigned long);\nvoid f(void *p) {\nfree(p);\n}\n\
        void *g(void *p) {\nreturn realloc(p, 9); }";
    expect(&ALL, &[], source, &["3 Free", "6 Free"]);
    let built = build(
        Language::Cpp,
        &["-O1"],
        "struct s { int x; };\nvoid f(s *p) {\ndelete p; }",
    );
    assert_eq!(crate::support::statements(&built), ["3 Free"]);
}

#[test]
fn memory_functions_are_ranges() {
    let source = "#include <string.h>\nvoid f(char *d, char *s, long n) {\nmemcpy(d, s, n);\nmemset(d, 0, n);\n\
        memmove(d, s, 100);\n}\nint g(char *d, char *s, long n) {\nreturn memcmp(d, s, n); }\n\
        void *h(char *d, long n) {\nreturn memchr(d, 3, n); }";
    let expected = [
        "3 Read dynamic",
        "3 Write dynamic",
        "4 Write dynamic",
        "5 Read 100",
        "5 Write 100",
        "8 Read dynamic",
        "8 Read dynamic",
        "10 Read UntilByte",
    ];
    expect(&ALL, &[], source, &expected);
}

#[test]
fn string_functions() {
    let source = "#include <string.h>\nlong f(char *d, char *s) {\nreturn strlen(s)\n+ strcmp(d, s)\n\
        + (long)strrchr(s, 1)\n+ (long)strchr(s, 2); }\nvoid g(char *d, char *s) {\nstrcpy(d, s);\nstrcat(d, s);\n\
        strncpy(d, s, 9);\n}\nchar *h(char *s) {\nreturn strdup(s); }";
    let expected = [
        "3 Read string",
        "4 Read Compared",
        "4 Read Compared",
        "5 Read string",
        "6 Read StringUntilByte",
        "8 Read string",
        "8 Write dynamic",
        "9 Read string",
        "9 Read string",
        "9 Write dynamic",
        "10 Read UntilByte",
        "10 Write 9",
        "13 Read string",
    ];
    expect(&["-O0"], &[], source, &expected);
}

#[test]
fn the_programs_own_function_of_that_name_is_no_library_function() {
    let source = "int x; __attribute__((noinline)) unsigned long strlen(const char *s) {\nreturn x; }\n\
        unsigned long f(char *s) {\nreturn strlen(s); }";
    expect(&["-O0"], &["-fno-builtin"], source, &["2 Read 4"]);
}

/// The kinds and sizes of the sites of a function with this assembly statement, and its unit's flags.
fn assembly(statement: &str, flags: &[&str]) -> (String, u32) {
    let source = format!(
        "int x; struct wide {{ char bytes[96]; }} wide;\n\
         void f(long *p, long n, short s) {{ __asm__ volatile({statement}); }}"
    );
    let built = build(Language::C, &[&["-O1"], flags].concat(), &source);
    let sites = crate::support::statements(&built).join(", ").replace(" SequentiallyConsistent", "");
    (sites.replace(", 2 ", ", ").replacen("2 ", "", 1), built.unit().flags)
}

#[test]
fn accesses_in_assembly_have_the_kind_and_size_of_their_instruction() {
    for (statement, wanted) in [
        (r#""movl %0, %%eax" : : "m"(x) : "eax""#, "AtomicLoad 4"),
        (r#""movl $1, %0" : "=m"(x)"#, "AtomicStore 4"),
        (r#""incl %0" : "+m"(x)"#, "Assembly 4"),
        (r#""lock; orl $1, %0" : : "m"(x) : "memory""#, "Assembly 4, Fence"),
        (r#""lock\n addw $1, %0" : "+m"(wide)"#, "Assembly 2, Fence"),
        (r#""xchg %0, 8(%1,%2,8)" : "+r"(s) : "r"(p), "r"(n)"#, "Assembly 2, Fence"),
        (r#""movzbl -1(%%rdi), %%eax" : : "D"(p) : "eax""#, "AtomicLoad 1"),
        (r#""mov %k1, (%0)" : : "r"(p), "r"(n)"#, "AtomicStore 4"),
        (r#""1: pause; cmpq $0, (%0); je 1b" : : "r"(p)"#, "AtomicLoad 8"),
        (r#""movdqa (%0), %%xmm0" : : "r"(p) : "xmm0""#, "AtomicLoad 16"),
        (r#""testq %1, %1; jz 1f; movl $0, %0; 1:" : "+m"(x) : "r"(n)"#, "AtomicStore 4 inexact"),
        (r#"".intel_syntax noprefix\n lock not qword ptr [rdi + 8]\n.att_syntax" : : "D"(p)"#, "Assembly 8, Fence"),
    ] {
        assert_eq!(assembly(statement, &[]), (wanted.into(), UNIT_ASSEMBLY_ACCESSES), "{statement}");
    }
    let (sites, _) = assembly(r#""lock; cmpxchgl %%ecx, %0" : "+m"(x) : : "eax""#, &[]);
    assert!(sites.starts_with("AtomicCompareExchange 4") && sites.contains("CompareExchangeResult"), "{sites}");
    let both = r#""{movl $1, (%0)|mov dword ptr [%0], 1}" : : "r"(p)"#;
    assert_eq!(assembly(both, &["-masm=intel"]).0, "AtomicStore 4");
}

#[test]
fn assembly_without_shared_accesses_is_at_most_a_fence() {
    for (text, wanted) in [
        ("", ""),
        ("int $3", ""),
        ("int3; ud2", ""),
        ("rep; nop", ""),
        (".byte 0x0f, 0x31", ""),
        ("rolq $3, %%rdi; xchgq %%rbx, %%rbx # (a comment)", ""),
        ("prefetcht0 (%1); leaq %0, %%rax", ""),
        ("movq %%fs:0, %%rax", ""),
        ("990: nop\\n.pushsection .note.probe, \\\"\\\", @note\\n.8byte 990b\\n.popsection", ""),
        ("stmxcsr %0; fstcw (%1)", ""),
        ("mfence", "Fence"),
        ("sfence", "Fence Release"),
        ("lock; addl $0, -4(%%rsp)", "Fence"),
    ] {
        let statement = format!(r#""{text}" : "+m"(x) : "r"(p) : "memory""#);
        assert_eq!(assembly(&statement, &[]), (wanted.into(), 0), "{text}");
    }
}

#[test]
fn other_assembly_is_unseen_code() {
    for text in [
        "rep movsb",
        "syscall",
        "int $0x80",
        "call *%0",
        "jmp elsewhere",
        ".byte 0xf0, 0xff, 0x07",
        "movq x@GOTPCREL(%%rip), %%rax",
        "addq $8, %0; movl $0, (%0)",
        "testq %1, %1; jz 1f; movl $0, (%1); 1:",
    ] {
        let statement = format!(r#""{text}" : "+r"(n) : "r"(p)"#);
        let (sites, flags) = assembly(&statement, &[]);
        assert!(sites.starts_with("UnseenCode") && flags == UNIT_UNSEEN_ASSEMBLY, "{text}: {sites}");
    }
}

#[test]
fn only_sync_builtins_are_fences() {
    for (call, is_fence) in [
        ("__sync_fetch_and_add(p, n)", true),
        ("__sync_sub_and_fetch(p, 1)", true),
        ("__sync_bool_compare_and_swap(p, n, 1)", true),
        ("__sync_val_compare_and_swap(p, n, 1)", true),
        ("__atomic_fetch_add(p, n, __ATOMIC_SEQ_CST)", false),
        ("__atomic_sub_fetch(p, 1, __ATOMIC_SEQ_CST)", false),
        ("__atomic_exchange_n(p, 1, n)", false),
        ("__atomic_compare_exchange_n(p, &n, 1, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)", false),
    ] {
        let source = format!("int f(int *p, int n) {{ int result = {call}; return result; }}");
        let sites = crate::support::statements(&build(Language::C, &["-O1"], &source));
        assert_eq!(sites.iter().any(|site| site.contains("Fence")), is_fence, "{call}: {sites:?}");
    }
}

#[test]
fn functions_left_alone_are_counted() {
    let source = "int x;\n__attribute__((naked)) void n(void) { __asm__(\"ret\"); }\n\
        __attribute__((disable_sanitizer_instrumentation)) void s(void) { x = 1; }\nvoid f(void) { x = 2; }\nint g(int a) { return a; }";
    let unit = build(Language::C, &["-O1"], source).unit();
    assert_eq!((unit.functions, unit.naked, unit.no_sanitize), (1, 1, 1));
    assert_eq!(unit.name, "t.c");
}
