//! Compilers for which there is no pass.

use super::THREE_RACES;
use crate::programs::{Place, text};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

fn builds_and_proves(place: &Place, mut compiler: Command, reason: &str) {
    place.write("races.c", THREE_RACES);
    let output = compiler.args(["-O1", "races.c", "-o", "races"]).output().unwrap();
    let told = text(&output);
    assert!(output.status.success(), "{told}");
    assert!(
        told.contains(reason) && told.contains("To get the full tool: "),
        "{told}"
    );
    let output = place.tool(&["hunt", "--fail-fast", "--", "./races"]).output().unwrap();
    let (status, told) = (output.status.code(), String::from_utf8_lossy(&output.stdout));
    let warning = told.lines().rev().nth(1).unwrap();
    assert!(
        status == Some(1) && warning.contains("weak memory orders") && warning.contains("To get the full tool, "),
        "{told}"
    );
}

#[test]
fn code_that_gcc_instruments_is_not_called_uninstrumented() {
    let place = Place::new("gcc-note");
    place.build_with("cc", "races.c", THREE_RACES, &["--frontend=gcc", "-O1"]);
    let (status, told) = place.run(&["hunt", "--fail-fast", "--", "./races"]);
    assert!(
        status == 1 && told.contains("ThreadSanitizer") && !told.contains("uninstrumented"),
        "{told}"
    );
}

#[test]
fn another_clang_falls_back_to_the_sanitizer_interface_and_says_so() {
    for (version, reason) in [(17, "no pass for LLVM 17"), (24, "no pass for LLVM 24")] {
        let place = Place::new(&format!("clang-{version}"));
        let script = format!(
            "#!/bin/sh\n[ \"$1\" = --version ] && exec echo clang version {version}.1.0\nexec clang-22 \"$@\"\n"
        );
        fs::create_dir(place.join("bin")).unwrap();
        let wrapper = place.write("bin/wrapper", &script);
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
        let mut compiler = place.tool(&["cc"]);
        compiler.env("DEADHEAT_CLANG", wrapper);
        builds_and_proves(&place, compiler, reason);
    }
}
