//! The compiler and linker options of a ThreadSanitizer build.

use super::{copy_of, run, shell};
use crate::programs::Place;

/// Prints `__has_feature(thread_sanitizer)`, then whether `__SANITIZE_THREAD__` is defined.
const MACROS: &str = r#"#include <stdio.h>
#ifdef __SANITIZE_THREAD__
#define DEFINED __SANITIZE_THREAD__
#else
#define DEFINED 0
#endif
int main(void) { printf("%d%d", __has_feature(thread_sanitizer), DEFINED); }
"#;

#[test]
fn the_macros_follow_the_option_and_no_sanitizer_runtime_is_linked() {
    let place = Place::new("tsan-macros");
    place.write("m.c", MACROS);
    place.write("list", "fun:other\n");
    for (flags, expected) in [
        ("", "00"),
        ("-fsanitize-ignorelist=list", "00"),
        ("-fsanitize=thread", "11"),
        ("-fsanitize=undefined,thread -O2 -g", "11"),
        ("-fsanitize=thread -shared-libsan -fno-sanitize-thread-atomics", "11"),
        ("-fsanitize=thread -static-libtsan -ltsan", "11"),
        ("-fsanitize=thread,undefined -fno-sanitize=thread", "00"),
    ] {
        let script = format!("$CC -Werror {flags} m.c -o m && ./m");
        assert_eq!(shell(&place, &script), expected, "{flags}");
        let bytes = std::fs::read(place.join("m")).unwrap();
        for name in ["libtsan.so", "_ZN6__tsan", "tsan.module_ctor", "sanmd_"] {
            assert!(
                !bytes.windows(name.len()).any(|w| w == name.as_bytes()),
                "{flags}: {name}"
            );
        }
    }
    assert!(shell(&place, "$CC -fsanitize=thread -E m.c").contains("\"%d%d\", 1, 1"));
    let with_header =
        "echo > h.h && $CC -fsanitize=thread h.h -o h.pch && $CC -fsanitize=thread -include-pch h.pch m.c";
    assert_eq!(shell(&place, &format!("{with_header} && ./a.out")), "11");
}

#[test]
fn the_pass_instruments_such_a_build() {
    let place = copy_of(".", "pass");
    shell(
        &place,
        "$CC -fsanitize=thread -O1 -c race.c && $CC -fsanitize=thread race.o -o race",
    );
    assert!(!shell(&place, "nm -u race.o").contains("__tsan"));
    assert_eq!(run(&place, "hunt", "", &["./race", "hits"]).races(), "hits");
}

#[test]
fn a_library_may_call_the_interface_although_undefined_symbols_are_forbidden() {
    let place = Place::new("tsan-undefined");
    place.write(
        "l.c",
        "void __tsan_acquire(void *);\nvoid take(void *p) { __tsan_acquire(p); }\n",
    );
    place.write("m.c", "void take(void *);\nint main(void) { take(0); }\n");
    let library = "$CC -fsanitize=thread -fPIC -shared -Wl,--no-undefined l.c -o l.so";
    shell(
        &place,
        &format!("{library} && $CC -fsanitize=thread m.c ./l.so && ./a.out"),
    );
}
