//! `bundle` and `replay FILE`.

use super::expect;
use crate::programs::{Place, text};
use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

const NOBODY: u32 = 65534;
const SECRET: &str = "token-that-must-stay-here";

/// It races only with its argument's file, a file that it finds itself, a variable and its standard input.
const PROGRAM: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
void *bump(void *);
int main(int count, char **words) {
    FILE *named = fopen(words[1], "r"), *found = fopen("data/settings", "r");
    if (!named || fgetc(named) != 'y' || !found || !getenv("MODE") || getchar() != 'x') return 0;
    pthread_t other;
    pthread_create(&other, 0, bump, 0);
    bump(0);
    pthread_join(other, 0);
    puts("both ran");
}
"#;

/// Hunts in a program with an instrumented library, and bundles its race into another directory.
fn bundle_into(other: &Place) {
    let place = Place::new("bundle-origin");
    let library = "int total; void *bump(void *unused) { total++; return 0; }";
    let library = place.build_with("cc", "libbump.c", library, &["-O1", "-shared", "-fPIC"]);
    place.build_with("cc", "main.c", PROGRAM, &["-O1", library.to_str().unwrap()]);
    fs::create_dir(place.join("data")).unwrap();
    place.write("data/settings", "");
    place.write("data/credentials", SECRET);
    place.write("stdin", "x");
    let mut hunt = place.tool(&["hunt", "--fail-fast", "--stdin", "stdin", "--", "./main"]);
    hunt.arg(place.write("named", "y"))
        .envs([("MODE", "racy"), ("CI_TOKEN", SECRET)]);
    let hunted = hunt.output().unwrap();
    assert_eq!(hunted.status.code(), Some(1), "{}", text(&hunted));

    let listed = expect(
        &place,
        0,
        &format!("bundle F1 -o {}", other.join("F1.tar.gz").display()),
    );
    assert_eq!(listed.matches("environment").count(), 1, "{listed}");
    assert!(
        listed.contains("MODE=racy") && listed.contains("data/settings"),
        "{listed}"
    );
    assert!(expect(&place, 3, "bundle F9").contains("there is no F9"));
}

#[test]
fn a_bundle_replays_elsewhere_as_another_user() {
    let place = Place::new("bundle-elsewhere");
    bundle_into(&place);
    let contents = Command::new("gzip")
        .arg("-dc")
        .arg(place.join("F1.tar.gz"))
        .output()
        .unwrap()
        .stdout;
    assert!(contents.len() > 1000 && !String::from_utf8_lossy(&contents).contains(SECRET));

    let announced = expect(&place, 0, "replay --dry-run F1.tar.gz");
    assert!(
        announced.contains("will run") && announced.contains("bundle-origin/main"),
        "{announced}"
    );
    assert!(!announced.contains("both ran"), "{announced}");

    // The build directory may be closed to other users.
    let mut copy = Command::new("cp");
    copy.arg(crate::programs::tool()).arg(place.join("deadheat"));
    assert!(copy.status().unwrap().success());
    for isolation in [&[][..], &["--no-isolation"]] {
        let mut replay = Command::new(place.join("deadheat"));
        replay.args(["replay", "F1.tar.gz"]).args(isolation);
        replay.current_dir(place.join("")).env_clear();
        if rustix::process::geteuid().is_root() {
            replay.uid(NOBODY).gid(NOBODY);
        }
        let replayed = replay.output().unwrap();
        let printed = text(&replayed);
        assert!(replayed.status.success(), "{printed}");
        assert!(
            printed.contains("both ran") && printed.contains("repeated exactly"),
            "{printed}"
        );
    }

    let mut bytes = fs::read(place.join("F1.tar.gz")).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(place.join("damaged.tar.gz"), bytes).unwrap();
    let refused = expect(&place, 3, "replay damaged.tar.gz");
    assert!(refused.contains("damaged.tar.gz: the bundle is damaged"), "{refused}");

    let escape = r#"mkdir x && tar -xzf F1.tar.gz -C x && sed -i 's|"program": ".*"|"program": "../../../bin/sh"|' \
        x/manifest.json && tar -czf escaping.tar.gz -C x ."#;
    let packed = Command::new("sh")
        .args(["-c", escape])
        .current_dir(place.join(""))
        .status();
    assert!(packed.unwrap().success());
    let refused = expect(&place, 3, "replay escaping.tar.gz");
    assert!(refused.contains("../../../bin/sh leaves its directory"), "{refused}");
}
