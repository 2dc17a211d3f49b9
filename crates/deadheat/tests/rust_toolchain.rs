//! Rust programs get the pass whichever C compiler there is, and their C code links.

use crate::programs::{Place, dist, text};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// A build script that compiles `code.c` with the compiler that the `cc` crate would choose.
const BUILD_SCRIPT: &str = r#"fn main() {
    let variable = |name| std::env::var(name).unwrap();
    let (out, name) = (variable("OUT_DIR"), variable("CARGO_PKG_NAME"));
    let compiler = variable("CC_x86_64_unknown_linux_gnu");
    let script = format!("'{compiler}' -fPIC -O1 -c code.c -o '{out}/c.o' && ar rcs '{out}/lib{name}_c.a' '{out}/c.o'");
    assert!(std::process::Command::new("sh").args(["-c", &script]).status().unwrap().success());
    println!("cargo::rustc-link-search={out}\ncargo::rustc-link-lib=static={name}_c");
}
"#;
const COUNTER_IN_C: &str = "static int count;\nint bump(void) { return ++count; }\n";
const BINDING: &str = "unsafe extern \"C\" { pub safe fn bump() -> i32; }\n";

/// Only a stale read fails this test, and the ThreadSanitizer interface has none.
const RELAXED_TEST: &str = "#[test]
fn publishes() {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    let (data, ready) = (AtomicBool::new(false), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| (data.store(true, Relaxed), ready.store(true, Relaxed)));
        assert!(!ready.load(Relaxed) || data.load(Relaxed));
    });
}
";

fn package(place: &Place, directory: &str, name: &str, more: &str, library: &str) {
    let manifest = format!("[package]\nname = \"{name}\"\nedition = \"2024\"\n[lib]\ndoctest = false\n{more}");
    place.write(&format!("{directory}Cargo.toml"), &manifest);
    place.write(&format!("{directory}src/lib.rs"), library);
}

fn test(place: &Place) -> Command {
    let mut command = Command::new(dist().join("bin/deadheat"));
    command
        .args(["test", "--fail-fast"])
        .current_dir(place.join(""))
        .env_remove("RUSTFLAGS");
    command
}

#[test]
fn a_clang_without_a_pass_does_not_weaken_rust() {
    let place = Place::new("rust-old-clang");
    package(&place, "", "relaxed", "[workspace]", RELAXED_TEST);
    let clang = place.write("clang-17", "#!/bin/sh\nexec clang-22 \"$@\"\n");
    fs::set_permissions(&clang, fs::Permissions::from_mode(0o755)).unwrap();
    let output = test(&place).env("DEADHEAT_CLANG", clang).output().unwrap();
    let printed = text(&output);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(!printed.contains("ThreadSanitizer"), "{printed}");
}

#[test]
fn an_out_dir_outside_cargo_leaves_c_code_instrumented() {
    let place = Place::new("rust-foreign-out-dir");
    let mut compiler = place.tool(&["cc", "-###", "-xc", "/dev/null"]);
    compiler.env("RUSTC_WRAPPER", dist().join("bin/deadheat-rustc"));
    let printed = text(&compiler.env("OUT_DIR", "build").output().unwrap());
    assert!(printed.contains("-fpass-plugin="), "{printed}");
}

#[test]
fn c_code_links_into_a_build_script_and_is_checked_in_the_program() {
    let place = Place::new("rust-build-dependency");
    let racy = "#[test]\nfn bumps() { std::thread::scope(|s| { s.spawn(|| counter::bump()); counter::bump(); }); }\n";
    let uses =
        "[dependencies]\ncounter.path = \"counter\"\n[build-dependencies]\ncounter.path = \"counter\"\n[workspace]";
    package(&place, "", "user", uses, racy);
    place.write("build.rs", "fn main() { assert_eq!(counter::bump(), 1); }\n");
    package(&place, "counter/", "counter", "", BINDING);
    place.write("counter/build.rs", BUILD_SCRIPT);
    place.write("counter/code.c", COUNTER_IN_C);
    let output = test(&place).output().unwrap();
    let printed = text(&output);
    assert!(
        output.status.code() == Some(1) && printed.contains("code.c:2:"),
        "{printed}"
    );
}
