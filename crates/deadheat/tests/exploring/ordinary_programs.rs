//! Programs that read their input through libraries, and the symbolic build.

use super::json;
use crate::programs::{Place, dist, text};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

fn hunt(place: &Place, program: &str, more: &[&str]) -> (i32, serde_json::Value) {
    let start = [
        "hunt",
        "--explore",
        "-q",
        "--effort=normal",
        "--budget=10m",
        "--format=json",
    ];
    let (status, report) = place.run(&[&start, more, &["--", program, "0"]].concat());
    (status, json(&report))
}

#[test]
fn a_long_option_and_a_constant_index_are_found() {
    let place = Place::new("long-option");
    let source = "#include <getopt.h>\n#include <pthread.h>\n#include <stdlib.h>\n\
        int slots[1000], which; static void *work(void *p) { slots[which] = 1; return p; }\n\
        int main(int argc, char **argv) { static struct option all[] = {{\"slot\", 1, 0, 9}, {0}}; pthread_t t;\n\
        if (getopt_long(argc, argv, \"\", all, 0) == 9) which = strtoul(optarg, 0, 10) % 1000;\n\
        pthread_create(&t, 0, work, 0); slots[77] = 2; return pthread_join(t, 0); }\n";
    place.build("slots", source);
    let (status, report) = hunt(&place, "./slots", &["--fail-fast"]);
    assert_eq!(
        (status, &report["findings"][0]["kind"]),
        (1, &"data-race".into()),
        "{report}"
    );
}

/// Without steering, the 200 branches before the threads would take the first 200 inputs.
#[test]
fn branches_that_run_concurrently_are_flipped_first() {
    let place = Place::new("steered");
    let idle: String = (0..200)
        .map(|n| format!("if (in[{n}] == 'x') idle[{n}]++;\n"))
        .collect();
    let source = format!(
        "#include <pthread.h>\n#include <unistd.h>\nunsigned char in[203]; int shared, idle[200];\n\
         static void *work(void *p) {{ if (in[200] == 'a') if (in[201] == 'i') if (in[202] == 'm') shared++; return p; }}\n\
         int main(void) {{ pthread_t t; if (read(0, in, sizeof in) != sizeof in) return 0;\n{idle}\
         pthread_create(&t, 0, work, 0); shared++; return pthread_join(t, 0); }}\n"
    );
    place.build("steered", &source);
    place.write("in", &".".repeat(203));
    let options = ["--fail-fast", "--no-mutation", "--most-inputs", "40", "--stdin", "in"];
    let (_, report) = hunt(&place, "./steered", &options);
    assert_eq!(report["findings"][0]["kind"], "data-race", "{report}");
}

/// The first input has the candidate too, but there a flag under a mutex orders its accesses.
#[test]
fn a_known_candidate_is_hunted_again_with_the_input_that_leaves_it_unordered() {
    let place = Place::new("unordered");
    let source = "#include <pthread.h>\n#include <stdlib.h>\n\
        int shared, done, mode; pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;\n\
        static int flag(int add) { pthread_mutex_lock(&m); int is = done += add; pthread_mutex_unlock(&m); return is; }\n\
        static void *work(void *p) { shared = 1; flag(1); return p; }\n\
        int main(int argc, char **argv) { pthread_t t; mode = argc > 1 ? atoi(argv[1]) : 0;\n\
        pthread_create(&t, 0, work, 0); while (mode != 42 && !flag(0)) sched_yield();\n\
        shared = 2; return pthread_join(t, 0); }\n";
    place.build("unordered", source);
    let (status, report) = hunt(&place, "./unordered", &["--fixed", "arguments", "--suspected"]);
    assert!(
        status == 0 && report["findings"][0]["verdict"] == "suspected",
        "{report}"
    );
    let (status, report) = hunt(&place, "./unordered", &["--fail-fast"]);
    assert!(status == 1 && report["findings"][0]["kind"] == "data-race", "{report}");
}

#[test]
fn functions_without_bitcode_are_named_and_make_the_hunt_incomplete() {
    let place = Place::new("blocked");
    let source = "#include <fnmatch.h>\n#include <stdio.h>\n#include <stdlib.h>\n\
        int main(int argc, char **argv) { if (argc != 2) return 0; printf(\"%s\", argv[1]);\n\
        return (atof(argv[1]) > 9) + !fnmatch(\"a*\", argv[1], 0) + !fnmatch(\"b*\", argv[1], 0); }\n";
    place.build_with("cc", "blocked.c", source, &["-O0"]);
    let (status, report) = hunt(&place, "./blocked", &["--no-mutation", "--require-complete"]);
    let notices = report["notices"].to_string();
    let places = ["fnmatch (", "atof ("].map(|name| notices.find(name));
    assert!(
        places[0].is_some() && places[0] < places[1] && !notices.contains("printf"),
        "{notices}"
    );
    assert!(status == 3 && report.to_string().contains("input-lost"), "{report}");
    let (status, report) = hunt(&place, "./blocked", &["--fixed", "arguments", "--require-complete"]);
    assert_eq!(status, 0, "{report}");
}

#[test]
fn uninstrumented_copies_of_loops_count_their_edges_and_leave_input_alone() {
    let place = Place::new("plain-loops");
    let source = "#include <stdlib.h>\n#include <unistd.h>\nunsigned char bytes[9];\n\
        static int sum(int n) { int all = 0; for (int i = 0; i < n; i++) all += bytes[i]; return all; }\n\
        int main(void) { for (int i = 0; i < 9; i++) if (i % 3) bytes[i] = 1;\n\
        int before = sum(9); read(0, bytes, 2); if (sum(2) + before == 400) abort(); }\n";
    place.build("loops", source);
    let (_, first) = place.run(&["explore", "--most-inputs", "1", "--", "./loops"]);
    assert!(first.contains("7 of 8 branch edges"), "{first}");
    let (_, report) = place.run(&["explore", "-q", "--no-mutation", "--format", "json", "--", "./loops"]);
    assert_eq!(json(&report)["findings"][0]["kind"], "crash", "{report}");
}

#[test]
fn the_compiler_ends_with_a_killed_exploration() {
    let place = Place::new("killed");
    place.build("empty", "int main(void) { return 0; }\n");
    let script = "#!/bin/sh\necho $$ > pid.new && mv pid.new pid && exec sleep 600\n";
    let compiler = place.write("clang-22", script);
    std::fs::set_permissions(&compiler, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut tool = place.tool(&["explore", "--", "./empty"]);
    let mut tool = tool.env("DEADHEAT_CLANG", &compiler).spawn().unwrap();
    let eventually = |holds: &dyn Fn() -> bool| {
        let mut tries = (0..6_000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
        tries.any(|_| holds())
    };
    let has_started = eventually(&|| place.join("pid").exists());
    tool.kill().unwrap();
    tool.wait().unwrap();
    assert!(has_started);
    let pid = std::fs::read_to_string(place.join("pid")).unwrap();
    let state = || std::fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
    assert!(eventually(&|| state().map_or(true, |state| state.contains(") Z "))));
}

#[test]
#[ignore = "makes a symbolic build of clap and of Rust's standard library"]
fn a_cargo_project_with_clap_is_explored() {
    let place = Place::new("clap");
    let manifest = "[package]\nname = \"store\"\nedition = \"2021\"\n[dependencies]\nclap = \"4\"\n\
        [[bin]]\nname = \"store\"\npath = \"main.rs\"\n[workspace]\n";
    place.write("Cargo.toml", manifest);
    place.write("main.rs", include_str!("clap_program.rs"));
    let mut cargo = std::process::Command::new(dist().join("bin/cargo-deadheat"));
    cargo.args(["deadheat", "build"]).env_remove("CARGO_TARGET_DIR");
    let built = cargo.current_dir(place.join("")).output().unwrap();
    assert!(built.status.success(), "{}", text(&built));
    let program = "target/deadheat/x86_64-unknown-linux-gnu/debug/store";
    let (_, report) = hunt(&place, program, &["--fail-fast"]);
    assert_eq!(report["findings"][0]["kind"], "data-race", "{report}");
}

/// Without mutation, only a comparison with the stored key leads to the right one. The program itself has one branch.
#[test]
#[ignore = "makes a symbolic build of Rust's standard library"]
fn the_solver_finds_the_key_of_a_rust_hash_map() {
    let place = Place::new("hash-map");
    let source = "fn main() { let text = std::fs::read_to_string(\"settings\").unwrap_or_default();\n\
        let keys: std::collections::HashSet<&str> = text.split('=').map(str::trim).collect();\n\
        if keys.contains(\"shards\") { std::process::abort() } }\n";
    place.write("keys.rs", source);
    place.write("settings", "folder=red");
    let (status, built) = place.run(&["rustc", "-g", "-Copt-level=1", "keys.rs"]);
    assert_eq!(status, 0, "{built}");
    let options = ["--no-mutation", "--fail-fast", "--max-inputs=200", "--budget=10m"];
    let (_, report) = place.run(&[&["explore"], &options[..], &["--", "./keys"]].concat());
    assert!(report.contains("shards=") && report.contains("bug: crash"), "{report}");
    assert!(report.contains(" of 2 branch edges"), "{report}");
}

/// Each of the 12 slow branches would take the time limit of a minute several times, which is more than the budget.
#[test]
fn slow_inputs_wait_for_the_others() {
    let place = Place::with_clock("slow-inputs");
    let slow: String = (0..12).map(|n| format!("if (in[{n}] == 'x') spin({n});\n")).collect();
    let source = format!(
        "#include <pthread.h>\n#include <unistd.h>\nunsigned char in[15]; int shared; volatile long spun[12];\n\
         static void spin(int n) {{ advance_clock(10); for (long i = 0; i < 1L << 50; i++) spun[n] += i; }}\n\
         static void *work(void *p) {{ shared++; return p; }}\n\
         int main(void) {{ pthread_t t; if (read(0, in, sizeof in) != sizeof in) return 0;\n{slow}\
         if (in[12] != 'a' || in[13] != in[12] + 1 || in[14] != in[13] + 1) return 0;\n\
         pthread_create(&t, 0, work, 0); shared++; return pthread_join(t, 0); }}\n"
    );
    place.build("slow", &source);
    place.write("in", &".".repeat(15));
    let options = ["-j1", "--fail-fast", "--no-mutation", "--timeout=1m", "--stdin", "in"];
    let (_, report) = hunt(&place, "./slow", &options);
    assert_eq!(report["findings"][0]["kind"], "data-race", "{report}");
    assert!(report["notices"].to_string().contains("ran much longer"), "{report}");
}

#[test]
fn mutations_that_were_not_tried_are_named_as_left() {
    let place = Place::new("option-in-pool");
    place.build("pool", include_str!("../../../../cases/c/inputs/option_in_a_pool.c"));
    let (status, report) = hunt(&place, "./pool", &["--most-inputs", "1"]);
    assert!(
        status == 0 && report["stats"]["remaining"].to_string().contains("mutations"),
        "{report}"
    );
}
