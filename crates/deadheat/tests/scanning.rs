//! `deadheat scan`: what it reads, what it makes of it, what it does with what it cannot read.

mod default_list;

use crate::programs::Place;
use std::process::Command;

const LIST: &str = "#include <pthread.h>\n\
    struct node { int first; int second; };\n\
    struct list { pthread_mutex_t lock; struct node head; struct list *next; int (*run)(void *); };\n\
    static int hello(void *p) { return p != 0; }\n\
    struct list fixed = { .run = hello };\n\
    int set(struct list *l) { struct node *n = &l->head; n->first = 1; n->second = 2; return l->run(l); }\n\
    int main(void) { return set(&fixed) - 1; }\n";

fn clang() -> Command {
    Command::new(std::env::var_os("DEADHEAT_CLANG").unwrap_or("clang-22".into()))
}

/// The numbers in the line that tells of modules: found, lowered, cached, repeated, skipped.
fn modules(told: &str) -> [usize; 5] {
    let line = told
        .lines()
        .find(|line| line.contains("modules ("))
        .unwrap_or_else(|| panic!("{told}"));
    let words: Vec<&str> = line.split([' ', ',']).filter(|word| !word.is_empty()).collect();
    let before = |word: &str| {
        let at = words
            .iter()
            .position(|w| *w == word)
            .unwrap_or_else(|| panic!("{line}"));
        words[at - 1].parse().unwrap_or_else(|_| panic!("{line}"))
    };
    [
        before("modules"),
        before("lowered"),
        before("from"),
        before("repeated"),
        before("skipped"),
    ]
}

#[test]
fn fields_are_named_at_every_level() {
    for level in ["-O0", "-O1", "-O2"] {
        let place = Place::new(&format!("scan{level}"));
        place.build_with("cc", "list.c", LIST, &[level]);
        let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "--print-ir", "list"]);
        assert_eq!(status, 0, "{told}");
        for expected in [
            "tag node+0",
            "tag node+4",
            "tag list+56",
            "56: @hello tag list+56",
            "\"second\"",
            "%pthread_mutex_t",
        ] {
            assert!(told.contains(expected), "{level}: no {expected} in\n{told}");
        }
    }
}

#[test]
fn programs_archives_and_libraries_are_joined() {
    let place = Place::new("scan-joined");
    let sources = [
        (
            "one.c",
            "extern int two(void); int shared; __attribute__((weak)) int pick(void) { return 1; }\nint one(void) { return two() + pick(); }\n",
        ),
        (
            "two.c",
            "extern int shared; int pick(void) { return 2; }\nint two(void) { return shared++; }\n",
        ),
        ("lib.c", "static int own; int in_library(void) { return own++; }\n"),
        (
            "main.c",
            "extern int one(void); extern int in_library(void); static int own; int main(void) { return one() + in_library() + own++; }\n",
        ),
    ];
    for (name, text) in sources {
        place.write(name, text);
        let output = place.tool(&["cc", "-O1", "-fPIC", "-c", name]).output().unwrap();
        assert!(output.status.success(), "{}", crate::programs::text(&output));
    }
    let archive = Command::new("ar")
        .current_dir(place.join("."))
        .args(["rcs", "libx.a", "one.o", "two.o"])
        .status();
    assert!(archive.unwrap().success());
    for line in [
        &["cc", "-shared", "lib.o", "-o", "liby.so"][..],
        &["cc", "main.o", "libx.a", "./liby.so", "-o", "main"],
    ] {
        assert_eq!(place.run(line).0, 0);
    }
    // An archive's members that are needed lie in the program; the library lies by itself.
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "main", "liby.so"]);
    assert_eq!(status, 0, "{told}");
    assert_eq!(modules(&told), [4, 4, 0, 0, 0], "{told}");
    assert!(told.contains("main: 4 units"), "{told}");
    let (_, told) = place.run(&["scan", "--sizes", "--no-cache", "libx.a", "liby.so", "main.o", "lib.o"]);
    assert_eq!(modules(&told), [5, 4, 0, 1, 0], "{told}");
    assert!(told.contains("objects: 4 units"), "{told}");
    // The strong definition stands.
    let (_, told) = place.run(&["scan", "--sizes", "--no-cache", "--print-ir", "one.o", "two.o"]);
    let pick = told
        .lines()
        .find(|line| line.starts_with("define @pick "))
        .unwrap_or_else(|| panic!("{told}"));
    assert!(pick.contains("two.c"), "{pick}");
}

#[test]
fn a_second_definition_is_told() {
    let place = Place::new("scan-twice");
    for name in ["a", "b"] {
        place.write(&format!("{name}.c"), "int twice(void) { return 0; }\n");
        assert_eq!(place.run(&["cc", "-c", &format!("{name}.c")]).0, 0);
    }
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "a.o", "b.o"]);
    assert_eq!(status, 0, "{told}");
    // The two modules differ in nothing but their source's name.
    assert!(
        told.contains("twice is defined twice: the definition in a.c is used, and that in b.c is ignored"),
        "{told}"
    );
}

#[test]
fn what_cannot_be_read_is_told_and_the_rest_is_analysed() {
    let place = Place::new("scan-damaged");
    place.write("good.c", LIST);
    let compiled = clang()
        .current_dir(place.join("."))
        .args(["-g", "-O1", "-c", "-emit-llvm", "good.c"])
        .status();
    assert!(compiled.expect("clang").success());
    let good = std::fs::read(place.join("good.bc")).unwrap();
    std::fs::create_dir(place.join("tree")).unwrap();
    std::fs::write(place.join("tree/cut.bc"), &good[..good.len() / 2]).unwrap();
    std::fs::write(place.join("tree/text.o"), "no object").unwrap();
    std::fs::write(place.join("tree/empty.bc"), "").unwrap();
    // Bytes turned over in many places: LLVM refuses some, dies of some, and reads some.
    for n in 0..40 {
        let mut bytes = good.clone();
        let at = 64 + n * (good.len() - 64) / 40;
        bytes[at] ^= 0x5a;
        std::fs::write(place.join(&format!("tree/turned{n:02}.bc")), bytes).unwrap();
    }
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "good.bc", "tree"]);
    assert_eq!(status, 0, "{told}");
    let [found, lowered, _, _, skipped] = modules(&told);
    // Neither a text nor an empty file holds a module.
    assert_eq!((found, lowered + skipped), (42, 44), "{told}");
    for name in ["cut.bc", "text.o", "empty.bc"] {
        assert!(told.contains(&format!("skipped tree/{name}: ")), "{told}");
    }
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "tree/text.o"]);
    assert_eq!(status, 3, "{told}");
    assert!(told.contains("no module could be read"), "{told}");
    assert_eq!(place.run(&["scan"]).0, 2);
}

#[test]
fn foreign_and_bare_modules_are_analysed_and_a_huge_one_is_skipped() {
    let place = Place::new("scan-foreign");
    place.write("bare.c", "int count;\nvoid entry(void) { count++; }\n");
    place.write("arm.c", "int total;\nvoid entry_arm(void) { total++; }\n");
    for flags in [&["bare.c"][..], &["-g", "--target=aarch64-linux-gnu", "arm.c"]] {
        let mut compiler = clang();
        compiler.current_dir(place.join(".")).args(["-c", "-emit-llvm"]);
        assert!(compiler.args(flags).status().expect("clang").success());
    }
    // Nearly all of it is a hole.
    std::fs::copy(place.join("bare.bc"), place.join("huge.bc")).unwrap();
    let huge = std::fs::File::options().write(true).open(place.join("huge.bc"));
    huge.unwrap().set_len(2 << 30).unwrap();
    let files = ["bare.bc", "arm.bc", "huge.bc"];
    let (status, told) = place.run(&[&["scan", "--no-cache", "--entry", "entry*"][..], &files].concat());
    std::fs::remove_file(place.join("huge.bc")).unwrap();
    assert_eq!(status, 0, "{told}");
    for expected in [
        "skipped huge.bc: 2147483648 bytes are more than the limit",
        "bare.c: no debug information",
        "count",
        "arm.c:2",
    ] {
        assert!(told.contains(expected), "no {expected} in\n{told}");
    }
}

#[test]
fn a_damaged_module_in_a_program_costs_only_itself() {
    let place = Place::new("scan-section");
    place.write("a.c", "int a(void) { return 1; }\n");
    place.write("b.c", "extern int a(void); int main(void) { return a() - 1; }\n");
    assert_eq!(place.run(&["cc", "a.c", "b.c", "-o", "program"]).0, 0);
    let path = place.join("program");
    let mut bytes = std::fs::read(&path).unwrap();
    let magic = b"DHBC\x01\0\0\0";
    let starts: Vec<usize> = (0..bytes.len() - 8)
        .filter(|at| bytes[*at..].starts_with(magic))
        .collect();
    // The last two are those of the section; the tool's own strings are not in programs.
    let first = starts[starts.len() - 2];
    bytes[first + 40..first + 60].fill(0xff);
    std::fs::write(&path, bytes).unwrap();
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "program"]);
    assert_eq!(status, 0, "{told}");
    assert_eq!(modules(&told), [2, 1, 0, 0, 1], "{told}");
    assert!(told.contains("skipped program#1: "), "{told}");
}

#[test]
fn modules_that_did_not_change_are_not_read_again() {
    let place = Place::new("scan-cache");
    place.write("shared.h", "static inline int two(void) { return 2; }\n");
    place.write("a.c", "#include \"shared.h\"\nint a(void) { return two(); }\n");
    place.write("b.c", "int b(void) { return 1; }\n");
    let directory = place.join(".").canonicalize().unwrap();
    let entry = |file: &str| {
        format!(
            "{{\"directory\": {directory:?}, \"file\": \"{file}\", \"command\": \"cc -O1 -DX='1 2' -c {file} -o {file}.o\"}}"
        )
    };
    place.write(
        "compile_commands.json",
        &format!("[{}, {}]", entry("a.c"), entry("b.c")),
    );
    let scan = ["scan", "--sizes", "--compile-commands", "compile_commands.json"];
    let told = place.run(&scan).1;
    assert_eq!(modules(&told), [2, 2, 0, 0, 0], "{told}");
    let told = place.run(&scan).1;
    assert_eq!(modules(&told), [2, 0, 2, 0, 0], "{told}");
    place.write("shared.h", "static inline int two(void) { return 3; }\n");
    let told = place.run(&scan).1;
    assert_eq!(modules(&told), [2, 1, 1, 0, 0], "{told}");
    place.write("b.c", "int b(void) { return missing; }\n");
    let (status, told) = place.run(&scan);
    assert_eq!(status, 0, "{told}");
    assert!(
        told.contains("skipped b.c: clang: b.c:1:") && told.contains("missing"),
        "{told}"
    );
    place.write("compile_commands.json", "{}");
    assert_eq!(place.run(&scan).0, 3);
}

#[test]
fn rust_s_bitcode_is_read() {
    let place = Place::new("scan-rust");
    place.write(
        "counter.rs",
        "use std::sync::atomic::{AtomicU32, Ordering};\npub static COUNT: AtomicU32 = AtomicU32::new(0);\n\
         pub fn count() -> u32 { COUNT.fetch_add(1, Ordering::SeqCst) }\npub trait Shape { fn area(&self) -> u64; }\n\
         pub fn total(shapes: &[Box<dyn Shape>]) -> u64 { shapes.iter().map(|s| s.area()).sum() }\n",
    );
    let mut rustc = Command::new("rustc");
    rustc.current_dir(place.join(".")).args([
        "--crate-type=lib",
        "--emit=llvm-bc",
        "-g",
        "-Cno-prepopulate-passes",
        "counter.rs",
    ]);
    assert!(rustc.status().expect("rustc").success());
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "--print-ir", "counter.bc"]);
    assert_eq!(status, 0, "{told}");
    assert!(
        told.contains("rmw add i32 4") && told.contains("atomic seq_cst"),
        "{told}"
    );
    assert!(told.contains("\"counter.rs\""), "{told}");
}

#[test]
fn bitcode_alone_can_be_kept() {
    let place = Place::new("scan-only");
    let watched = std::fs::read(place.build("watched", LIST)).unwrap();
    place.write("list.c", LIST);
    let mut compiler = place.tool(&["cc", "-O2", "list.c", "-o", "list"]);
    // What `deadheat build --bitcode-only` tells the drivers.
    let output = compiler.env("DEADHEAT_BITCODE_ONLY", "1").output().unwrap();
    assert!(output.status.success(), "{}", crate::programs::text(&output));
    let bytes = std::fs::read(place.join("list")).unwrap();
    let holds = |bytes: &[u8], name: &[u8]| bytes.windows(name.len()).any(|window| window == name);
    for (name, kept) in [(&b".dh.bc\0"[..], true), (b"dh_sites\0", false), (b"dh_check_", false)] {
        assert!(
            holds(&watched, name) && holds(&bytes, name) == kept,
            "{}",
            String::from_utf8_lossy(name)
        );
    }
    assert!(Command::new(place.join("list")).status().unwrap().success());
    let (status, told) = place.run(&["scan", "--sizes", "--no-cache", "list"]);
    assert_eq!(status, 0, "{told}");
    assert_eq!(modules(&told), [1, 1, 0, 0, 0], "{told}");
}

#[test]
fn only_what_is_new_since_the_baseline_is_listed() {
    let place = Place::new("scan-baseline");
    let compile = |text: &str| {
        place.write("race.c", text);
        let mut clang = clang();
        clang.current_dir(place.join("."));
        let made = clang
            .args(["-g", "-emit-llvm", "-c", "race.c", "-o", "race.bc"])
            .status();
        assert!(made.expect("clang").success());
    };
    let program = |above: &str, more: &str| {
        format!(
            "#include <pthread.h>\n{above}int known, fresh;\n\
             static void *work(void *p) {{\n  known++;\n{more}  return p;\n}}\n\
             int main(void) {{\n  pthread_t t;\n  pthread_create(&t, 0, work, 0);\n  known++;\n  fresh++;\n  \
             return pthread_join(t, 0);\n}}\n"
        )
    };
    let against = |rest: &[&str]| place.run(&[&["scan", "--no-cache", "--baseline", "known.json"], rest].concat());
    compile(&program("", ""));
    let (status, told) = place.run(&["scan", "--no-cache", "--format", "json", "-o", "known.json", "race.bc"]);
    assert_eq!(status, 0, "{told}");
    // Lines move: nothing is new.
    compile(&program("/* more\n   lines */\n", ""));
    let (status, told) = against(&["--fail-on", "suspected", "race.bc"]);
    assert!(status == 0 && told.contains("0 new"), "{told}");
    compile(&program("", "  fresh++;\n"));
    let (status, told) = against(&["--fail-on", "suspected", "race.bc"]);
    assert!(
        status == 1 && told.contains("`fresh`") && !told.contains("`known`"),
        "{told}"
    );
    let (status, told) = against(&["--format", "sarif", "race.bc"]);
    assert!(
        status == 0 && told.contains("\"race.c\"") && told.contains("fresh"),
        "{told}"
    );
    place.write("known.json", "no report");
    assert_eq!(against(&["race.bc"]).0, 2);
}

const BOOKING: &str = "#include <pthread.h>\n\
    volatile int places = 1, refunds;\n\
    static int returned;\n\
    static void *book(void *arg) {\n\
    if (places > 0)\n\
    places--;\n\
    if (returned)\n\
    refunds++;\n\
    return arg;\n\
    }\n\
    int main(int argc, char **argv) {\n\
    pthread_t t, u;\n\
    returned = argc > 1;\n\
    pthread_create(&t, 0, book, 0);\n\
    pthread_create(&u, 0, book, 0);\n\
    pthread_join(t, 0);\n\
    pthread_join(u, 0);\n\
    return 0;\n\
    }\n";

#[test]
fn a_hunt_tries_what_the_scan_warns_of_beyond_what_runs_predict() {
    let place = Place::new("scan-and-hunt");
    place.build_with("cc", "booking.c", BOOKING, &["-O1"]);
    let (status, told) = place.run(&["hunt", "-v", "--scan", "--suspected", "--runs", "8", "--", "./booking"]);
    assert_eq!(status, 1, "{told}");
    // No schedule of phase 1 gets both threads past the test.
    let both = "bug (no failure seen)  read-write at booking.c:6:7, read-write at booking.c:6:7";
    assert!(told.contains(both), "{told}");
    let unreached = "unproven: data race on global `refunds`: read at booking.c:8:8 in book, write at booking.c:8:8";
    assert!(
        told.contains(unreached) && told.contains("none of its statements was executed"),
        "{told}"
    );
    let stage = "1 also predicted by runs, 1 more proven; 0 tried and not proven, 1 not reached with this input";
    assert!(told.contains(stage), "{told}");
    let (_, told) = place.run(&["hunt", "--scan", "--runs", "8", "--", "./booking", "again"]);
    assert!(told.contains(" 0 not reached with this input"), "{told}");
}

#[test]
fn what_a_variable_hands_over_is_listed_behind_races() {
    let place = Place::new("scan-hand-over");
    let cases = [
        (include_str!("../../../cases/c/hand_over/flag.c"), ["late", "ready"]),
        (
            include_str!("../../../cases/c/hand_over/first_use.c"),
            ["checked_twice", "made"],
        ),
    ];
    for (source, expected) in cases {
        place.build_with("cc", "case.c", source, &["-O1"]);
        place.run(&["scan", "--no-cache", "--format", "json", "-o", "report.json", "case"]);
        let report = std::fs::read(place.join("report.json")).unwrap();
        let report: deadheat_campaign::report::Report = serde_json::from_slice(&report).unwrap();
        let told = |finding: &deadheat_campaign::report::Finding| {
            let is_handed_over = finding
                .reasons
                .iter()
                .any(|reason| reason.contains("under a lock,") || reason.contains("flag"));
            (finding.object.clone().unwrap().name.unwrap(), is_handed_over)
        };
        let told: Vec<_> = report.findings.iter().map(told).collect();
        assert_eq!(told, [(expected[0].into(), false), (expected[1].into(), true)]);
    }
}

#[test]
fn where_one_side_clears_a_struct_the_other_names_the_field() {
    let place = Place::new("scan-cleared");
    let source = "#include <pthread.h>\n#include <string.h>\nstruct counts { long first, middle[8], last; } counts;\n\
        static void *clear(void *arg) { return memset(&counts, 0, sizeof counts); }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, clear, 0); return counts.last; }\n";
    place.build_with("cc", "cleared.c", source, &["-O1", "-g"]);
    let (_, told) = place.run(&["scan", "--all", "--no-cache", "cleared"]);
    assert!(told.contains("global `counts.last`"), "{told}");
}

#[test]
fn any_two_functions_that_may_race_are_named() {
    let place = Place::new("scan-functions");
    let source = format!(
        "#include <pthread.h>\nvolatile int value;\nint look(void) {{ return value; }}\n\
         static void *work(void *arg) {{\n{}return look() ? arg : 0;\n}}\n\
         int main(void) {{ pthread_t t; pthread_create(&t, 0, work, 0); return pthread_create(&t, 0, work, 0); }}\n",
        "value = 1;\n".repeat(8)
    );
    place.build_with("cc", "many.c", &source, &["-O1"]);
    let (_, told) = place.run(&["scan", "--all", "--no-cache", "many"]);
    assert!(told.contains("in look") && told.contains("19 more warnings"), "{told}");
    let (_, told) = place.run(&["scan", "--all", "--no-cache", "--per-object", "24", "many"]);
    assert!(told.contains("24 candidates") && told.contains("20 more warnings"), "{told}");
}

#[test]
fn a_report_names_what_was_not_scanned_and_does_not_replace_its_baseline() {
    let place = Place::new("scan-partial");
    place.build("list", LIST);
    place.write("cut.bc", "BC");
    let (_, told) = place.run(&["scan", "--format", "json", "-o", "known.json", "list", "cut.bc"]);
    let known = std::fs::read_to_string(place.join("known.json")).expect(&told);
    assert!(known.contains("not scanned: cut.bc"), "{known}");
    let (status, told) = place.run(&["scan", "--baseline", "known.json", "-o", "./known.json", "list"]);
    assert_eq!(status, 2, "{told}");
}
