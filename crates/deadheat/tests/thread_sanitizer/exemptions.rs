//! `no_sanitize("thread")`, ignorelists and `called_from_lib` hide what they hide in ThreadSanitizer, and no more.

use super::{copy_of, run, shell};

const CMAKE: &str = "cmake -G Ninja -B build -DCMAKE_BUILD_TYPE=RelWithDebInfo";

#[test]
fn an_exempt_function_hides_only_its_own_plain_accesses() {
    let place = copy_of(".", "attributes");
    for flags in ["-O0", "-O2", "-O2 -fsanitize=thread"] {
        shell(&place, &format!("$CC {flags} exempt.c -o exempt"));
        let report = run(&place, "hunt", "", &["./exempt"]);
        assert_eq!(report.races(), "checked copied[0] in_callee", "{flags}");
        assert_eq!(report.proven("/kind"), "data-race", "{flags}");
        assert_eq!(report.json["stats"]["remaining"].to_string(), "[]", "{flags}");
        report.must_note("exempts 5 functions from race detection, in exempt.c");
    }
}

#[test]
fn an_ignorelist_applies_to_the_files_that_are_compiled_with_it() {
    let place = copy_of("ignorelist", "ignorelist");
    for flags in ["", "-fsanitize=thread"] {
        shell(
            &place,
            &format!("{CMAKE} -DCMAKE_C_FLAGS={flags} && ninja -C build -j1"),
        );
        let report = run(&place, "test", "", &["build"]);
        assert_eq!((report.status, report.races()), (1, "balance".into()), "{flags}");
        assert_eq!(report.tests("clean"), "exact glob shared_library", "{flags}");
        report.must_note("exempts 3 functions");
    }
}

#[test]
fn an_ignorelist_has_clangs_syntax_in_any_encoding() {
    let place = copy_of(".", "syntax");
    for (list, expected) in [
        ("\u{feff}[thread]\r\nsrc:*race.c\r\n", ""),
        ("[{address,thread}]\nfun:count_{hits,misses}\n", ""),
        ("mainfile:race.c\n", ""),
        ("fun:*\nfun:count_hit?=sanitize\n", "hits"),
        ("[address]\nfun:*\n[thread]\nsrc:other.c\n", "hits"),
    ] {
        place.write("list", list);
        for flags in ["", "-fsanitize=thread"] {
            let compile = format!("$CC {flags} -O1 -fsanitize-ignorelist=list -MD race.c -o race");
            assert!(shell(&place, &format!("{compile} && cat race.d")).contains(" list "));
            let report = run(&place, "hunt", "", &["./race", "hits"]);
            assert_eq!(report.races(), expected, "{flags} {list}");
        }
    }
}

#[test]
fn called_from_lib_covers_a_librarys_calls_but_not_its_own_accesses() {
    let place = copy_of("called-from-lib", "called-from-lib");
    let check = || {
        let report = run(&place, "test", "", &["build"]);
        assert_eq!((report.status, report.races()), (1, "frames".into()));
        assert_eq!(report.tests("clean"), "libc_call");
    };
    shell(&place, &format!("{CMAKE} && ninja -C build -j1"));
    check();
    // Now the rule comes from the tests' own `TSAN_OPTIONS`, and the source cannot name the call.
    let rebuild = format!("{CMAKE} -DCMAKE_C_FLAGS=-fsanitize=thread && ninja -C build -j1");
    shell(&place, &format!("{rebuild} && rm deadheat.toml codec.c"));
    check();
}
