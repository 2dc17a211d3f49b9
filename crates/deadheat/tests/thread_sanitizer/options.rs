//! Where a ThreadSanitizer build takes its suppressions from.

use super::{copy_of, run, shell};
use crate::programs::text;

const HITS: &[&str] = &["./race", "hits"];

#[test]
fn only_a_build_with_the_option_reads_tsan_options() {
    let place = copy_of(".", "variable");
    place.write("my rules", "race:count_hits\n");
    let options = "history_size=7:suppressions='my rules'";
    for (build, expected) in [
        ("$CC race.c -o race", "hits"),
        (
            "$CC -fsanitize=thread -c race.c && $CC -Wl,--gc-sections race.o -o race",
            "",
        ),
        (
            "gcc -g -fsanitize=thread -c race.c && $CC -fsanitize=thread race.o -o race",
            "",
        ),
    ] {
        shell(&place, build);
        assert_eq!(run(&place, "hunt", options, HITS).races(), expected, "{build}");
    }
    assert_eq!(run(&place, "hunt", options, &["./race", "größe"]).races(), "größe");
    run(&place, "hunt", "report_bugs=0", HITS).must_note("suppressed by report_bugs=0");
}

#[test]
fn the_variable_overrides_the_programs_default_options() {
    let place = copy_of(".", "defaults");
    place.write(
        "d.c",
        "const char *__tsan_default_options(void) { return \"suppressions=own\"; }\n",
    );
    place.write("other", "race:grow\n");
    // The file lies beside the executable.
    shell(
        &place,
        "mkdir bin && echo race:hits > bin/own && $CC -fsanitize=thread race.c d.c -o bin/race",
    );
    let hits = ["bin/race", "hits"];
    let report = run(&place, "hunt", "halt_on_error=1", &hits);
    assert_eq!(report.status, 0);
    report.must_note("suppressed by race:hits");
    assert_eq!(run(&place, "hunt", "suppressions=other", &hits).races(), "hits");
}

#[test]
fn a_meson_test_has_its_own_suppressions() {
    let place = copy_of(".", "meson");
    place.write("rules", "race:count_hits\n");
    place.write(
        "meson.build",
        "project('p', 'c')\nrace = executable('race', 'race.c')\n\
         options = 'suppressions=' + meson.current_source_dir() / 'rules'\n\
         test('accepted', race, args: 'hits', env: {'TSAN_OPTIONS': options})\n\
         test('reported', race, args: 'hits')\n",
    );
    shell(&place, "meson setup build -Db_sanitize=thread && ninja -C build -j1");
    let report = run(&place, "test", "", &["build"]);
    assert_eq!(
        [report.tests("clean"), report.tests("findings")],
        ["accepted", "reported"]
    );
}

#[test]
fn an_unusable_file_is_refused_with_its_place() {
    let place = copy_of(".", "refused");
    shell(&place, "$CC -fsanitize=thread race.c -o race");
    for (option, variable, expected) in [
        (
            "--suppressions=empty-template.supp",
            "",
            "empty-template.supp:1: `race:` has no template",
        ),
        (
            "-q",
            "suppressions=empty-template.supp",
            "empty-template.supp:1: `race:` has no template",
        ),
        ("-q", "suppressions=missing", "TSAN_OPTIONS: suppressions "),
    ] {
        let mut hunt = place.tool(&["hunt", option, "./race", "hits"]);
        let output = hunt.env("TSAN_OPTIONS", variable).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{}", text(&output));
        assert!(text(&output).contains(expected), "{}", text(&output));
    }
}
