//! Explorations: every path, findings with their inputs, stored inputs used again, coverage.

mod ordinary_programs;

use crate::programs::Place;
use std::collections::BTreeSet;

/// The shape of the example in Ibing's paper: two independent choices by `rand`, in a good function and a bad one.
const TWO_CHOICES: &str = "#include <pthread.h>\n#include <stdlib.h>\n\
    volatile int n; pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;\n\
    static void *bad(void *a) { n = n + 1; return a; }\n\
    static void *good(void *a) { pthread_mutex_lock(&m); n = n + 1; pthread_mutex_unlock(&m); return a; }\n\
    static void two(void *(*f)(void *)) { pthread_t t, u; pthread_create(&t, 0, f, 0); pthread_create(&u, 0, f, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); }\n\
    int main(void) { if (rand() % 2) two(good); else two(good); n = 0;\n\
    if (rand() % 2) two(bad); else two(good); return 0; }\n";

const CRASH: &str = "#include <stdlib.h>\n\
    int main(int argc, char **argv) { if (argc > 1 && atoi(argv[1]) == 4321) abort(); return 0; }\n";

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).expect("JSON")
}

#[test]
fn the_papers_example_has_four_paths() {
    let place = Place::new("paths");
    place.build("choices", TWO_CHOICES);
    for order in ["generational", "depth-first"] {
        let (status, told) = place.run(&[
            "hunt",
            "--explore",
            "--search",
            order,
            "--runs",
            "4",
            "--format",
            "json",
            "--",
            "./choices",
        ]);
        assert_eq!(status, 1, "{told}");
        let report = json(&told);
        let real = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|f| f["verdict"] != "suspected");
        assert_eq!(real.count(), 1, "{told}");
        let notes = report["notices"].to_string();
        assert!(notes.contains("explored 4 inputs on 4 paths"), "{notes}");
        assert!(!notes.contains("left the path"), "{notes}");
    }
}

/// Explores a program in a way of pruning: how many inputs, suspicions and cancelled turns there were.
fn pruned(place: &Place, program: &str, mode: &str, more: &[&str]) -> (u64, BTreeSet<String>, u64) {
    // What earlier explorations found would be told again. The flavours, in a directory, stay.
    for entry in std::fs::read_dir(place.join(".deadheat")).into_iter().flatten() {
        let _ = std::fs::remove_file(entry.unwrap().path());
    }
    let arguments = ["explore", "--anew", "--prune", mode, "--quiet", "--format", "json"];
    let (_, told) = place.run(&[&arguments, more, &["--", program]].concat());
    let report = json(&told);
    let exploration = &report["stats"]["exploration"];
    assert_eq!(exploration["pruning"]["mode"], mode, "{told}");
    let warned = report["notices"]
        .to_string()
        .contains("races behind them may be missed");
    assert_eq!(warned, mode == "branch", "{told}");
    let findings = report["findings"].as_array().unwrap().iter();
    let fingerprints = findings.map(|f| f["fingerprint"].as_str().unwrap().to_owned());
    let turns = exploration["pruning"]["turns"].as_u64().unwrap();
    (exploration["inputs"].as_u64().unwrap(), fingerprints.collect(), turns)
}

/// The second choice where the first went the other way is what the paper prunes.
#[test]
fn the_papers_example_is_pruned_as_in_the_paper() {
    let place = Place::new("paper");
    place.build("choices", TWO_CHOICES);
    for order in ["generational", "depth-first"] {
        let more = ["--search", order];
        let off = pruned(&place, "./choices", "off", &more);
        assert_eq!((off.0, off.1.len(), off.2), (4, 1, 0));
        let branch = pruned(&place, "./choices", "branch", &more);
        assert_eq!((branch.0, branch.1.len(), branch.2), (3, 1, 1));
        // A race waits behind the second choice.
        let safe = pruned(&place, "./choices", "race-safe", &more);
        assert_eq!((safe.0, safe.1.len(), safe.2), (4, 1, 0));
    }
}

#[test]
fn only_branch_pruning_loses_the_race_behind_a_mode_that_is_read_later() {
    let place = Place::new("mode");
    place.build("mode", include_str!("../../../cases/c/inputs/mode_read_later.c"));
    for order in ["generational", "depth-first"] {
        let races =
            ["off", "branch", "race-safe"].map(|mode| pruned(&place, "./mode", mode, &["--search", order]).1.len());
        assert_eq!(races, [1, 0, 1], "{order}");
    }
}

#[test]
fn inputs_by_chance_are_made_with_pruning_too() {
    let place = Place::new("chance");
    let source = include_str!("../../../cases/c/inputs/word_by_hash.c");
    let opaque = source.replace("hash(word) != hash(words[2])", "strcoll(word, words[2])");
    place.build("word", &opaque);
    place.write("in", "help");
    assert_eq!(pruned(&place, "./word", "race-safe", &["--stdin", "in"]).1.len(), 1);
}

#[test]
fn pruning_follows_input_through_a_returned_structure() {
    let place = Place::new("pair");
    let source = r#"#include <pthread.h>
        #include <stdlib.h>
        struct parsed { long is_valid, value; };
        struct parsed parse(const char *text) { return (struct parsed){*text != 0, atol(text)}; }
        int shared;
        void *work(void *p) { shared++; return p; }
        int main(void) {
            struct parsed size = parse(getenv("SIZE") ?: "");
            pthread_t t; pthread_create(&t, 0, work, 0);
            if (size.is_valid && size.value * 3 == 2436) shared++;
            pthread_join(t, 0);
        }"#;
    place.build("pair", source);
    assert_eq!(pruned(&place, "./pair", "race-safe", &["--no-mutation"]).1.len(), 1);
}

/// Input that only decides what nobody reads any more, in a loop, with output, beside a lock.
const IDLE_CHOICES: &str = "#include <pthread.h>\n#include <stdio.h>\n#include <stdlib.h>\n\
    static int seen[8], count; static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;\n\
    static void add(void) { pthread_mutex_lock(&m); count++; pthread_mutex_unlock(&m); }\n\
    static void *other(void *a) { add(); return a; }\n\
    int main(void) { pthread_t t; pthread_create(&t, 0, other, 0);\n\
    for (int i = 0; i < 8; i++) { if (rand() % 5 == 3) { seen[i] = 1; puts(\"three\"); } add(); }\n\
    pthread_join(t, 0); return 0; }\n";

#[test]
fn choices_that_nothing_hangs_on_are_taken_one_by_one() {
    let place = Place::new("idle");
    place.build("idle", IDLE_CHOICES);
    let safe = pruned(&place, "./idle", "race-safe", &[]);
    assert_eq!((safe.0, safe.1.len()), (9, 0));
    // Seven of the eight paths that differ from the first one are cut behind what they differ in.
    assert_eq!(safe.2, 28);
}

/// Random programs of two threads, all in one file, chosen by the program's name.
mod random {
    pub struct Random(pub u64);

    impl Random {
        pub fn below(&mut self, n: u64) -> u64 {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
            (self.0 >> 11) % n
        }

        fn value(&mut self) -> String {
            match self.below(3) {
                0 => self.below(4).to_string(),
                1 => format!("in[{}]", self.below(6)),
                _ => format!("v[{}]", self.below(4)),
            }
        }

        pub fn block(&mut self, depth: u64) -> String {
            let count = 1 + self.below(if depth == 0 { 1 } else { 3 });
            (0..count).map(|_| self.statement(depth)).collect()
        }

        fn statement(&mut self, depth: u64) -> String {
            match self.below(if depth == 0 { 7 } else { 14 }) {
                0 | 1 => format!("v[{}] = {};\n", self.below(4), self.value()),
                2 => format!("v[{}] += {};\n", self.below(4), self.value()),
                3 => format!("s[{}] = 1;\n", self.below(3)),
                4 => format!("lock();\ns[{}]++;\nunlock();\n", self.below(3)),
                5 => "puts(\"here\");\n".into(),
                6 => format!("w = s[{}];\n", self.below(3)),
                7 if depth < 2 => format!("for (int i = 0; i < 2; i++) {{\n{}}}\n", self.block(depth - 1)),
                _ => {
                    let of = if self.below(4) == 0 {
                        self.value()
                    } else {
                        format!("in[{}]", self.below(6))
                    };
                    let test = ["==", "!=", "<"][self.below(3) as usize];
                    let (then, otherwise) = (self.block(depth - 1), self.block(depth - 1));
                    format!(
                        "if ({of} {test} {})\n{{\n{then}}} else {{\n{otherwise}}}\n",
                        1 + self.below(3)
                    )
                }
            }
        }
    }
}

/// Ten programs, or as many as `DEADHEAT_PROGRAMS` says.
#[test]
#[ignore = "the crate explore has a faster test of the same"]
fn findings_of_random_programs_are_the_same_with_pruning() {
    let programs = std::env::var("DEADHEAT_PROGRAMS").map_or(10, |n| n.parse::<u64>().expect("a number"));
    let mut text = String::from(
        "#include <deadheat.h>\n#include <pthread.h>\n#include <stdio.h>\n#include <stdlib.h>\n#include <string.h>\n\
         static unsigned char in[6], v[4];\nint s[3];\nvolatile int w;\n\
         static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;\n\
         static void lock(void) { pthread_mutex_lock(&m); }\nstatic void unlock(void) { pthread_mutex_unlock(&m); }\n",
    );
    let mut choice = String::new();
    for n in 0..programs {
        let mut random = random::Random(0x9e37_79b9 * (n + 1));
        let (before, first, second) = (random.block(1), random.block(2), random.block(2));
        text += &format!("static void before{n}(void)\n{{\n{before}}}\nstatic void first{n}(void)\n{{\n{first}}}\n");
        text += &format!("static void *second{n}(void *a)\n{{\n{second}return a;\n}}\n");
        choice += &format!(
            "case {n}: before{n}(); pthread_create(&t, 0, second{n}, 0); first{n}(); pthread_join(t, 0); break;\n"
        );
    }
    text += &format!(
        "int main(int argc, char **argv)\n{{\n(void)argc; pthread_t t;\ndeadheat_symbolic(in, sizeof in, \"in\");\n\
         switch (atoi(strrchr(argv[0], '_') + 1)) {{\n{choice}}}\nreturn 0;\n}}\n"
    );
    let place = Place::new("random");
    place.build("program_0", &text);
    let (mut inputs, mut turns) = ([0, 0], 0);
    for n in 0..programs {
        let name = format!("program_{n}");
        if n > 0 {
            std::fs::hard_link(place.join("program_0"), place.join(&name)).unwrap();
        }
        let name = format!("./{name}");
        let [off, safe] = ["off", "race-safe"].map(|mode| pruned(&place, &name, mode, &["--search", "depth-first"]));
        assert_eq!(off.1, safe.1, "{name}:\n{text}");
        inputs[0] += off.0;
        inputs[1] += safe.0;
        turns += safe.2;
    }
    println!(
        "{} inputs without pruning, {} with it; {turns} turns cancelled",
        inputs[0], inputs[1]
    );
    assert!(inputs[1] <= inputs[0]);
}

#[test]
fn an_input_that_crashes_is_a_finding_and_runs_again() {
    let place = Place::new("crash");
    place.build("crash", CRASH);
    let (lcov, inputs) = (place.join("cover.info"), place.join("inputs"));
    let lcov = lcov.to_str().unwrap();
    let (status, told) = place.run(&[
        "explore",
        "--runs",
        "1",
        "--most-inputs",
        "60",
        "--lcov",
        lcov,
        "--export",
        inputs.to_str().unwrap(),
        "--quiet",
        "--format",
        "json",
        "--",
        "./crash",
        "5",
    ]);
    assert_eq!(status, 1, "{told}");
    let report = json(&told);
    let finding = &report["findings"][0];
    assert_eq!(
        (finding["kind"].as_str(), finding["verdict"].as_str()),
        (Some("crash"), Some("harmful")),
        "{told}"
    );
    assert_eq!(finding["input"]["differences"][0], "arguments \"4321\"", "{told}");
    let id = finding["id"].as_str().unwrap();
    let (status, told) = place.run(&["replay", id]);
    assert_eq!(status, 0, "{told}");
    let input = finding["input"]["id"].as_str().unwrap();
    let (_, told) = place.run(&["detect", "--input", input, "--", "./crash"]);
    assert!(told.contains("already fail"), "{told}");
    let (status, told) = place.run(&["detect", "--input", "i00000000", "--", "./crash"]);
    assert!(status == 3 && told.contains("there is no input"), "{told}");
    // The exported input does it without deadheat, too.
    let script = inputs.join(input).join("run.sh");
    let status = std::process::Command::new("sh").arg(script).output().unwrap().status;
    assert_eq!(
        std::os::unix::process::ExitStatusExt::signal(&status),
        Some(6),
        "{status}"
    );
    let argv = std::fs::read(inputs.join(input).join("argv")).unwrap();
    assert_eq!(argv, b"4321\0");
    let cover = std::fs::read_to_string(lcov).unwrap();
    // Both sides of both conditions of line 2.
    assert!(cover.contains("SF:") && cover.contains("BRF:4\nBRH:4"), "{cover}");
}

/// Nothing is left to find: it ends by itself, and says what the program's branches came to.
#[test]
fn an_exploration_ends_when_paths_repeat_and_tells_infeasible_sides() {
    let place = Place::new("ends");
    place.build(
        "ends",
        "#include <stdlib.h>\nint main(int argc, char **argv) { int n = argc > 1 ? atoi(argv[1]) & 0xff : 0;\n\
         if (n * n % 4 == 3)\n abort();\n return n == 77; }\n",
    );
    let page = place.join("page.html");
    let (status, told) = place.run(&[
        "explore",
        "--budget",
        "10m",
        "--format",
        "html",
        "-o",
        page.to_str().unwrap(),
        "--",
        "./ends",
        "1",
    ]);
    assert_eq!(status, 0, "{told}");
    let page = std::fs::read_to_string(page).unwrap();
    assert!(page.contains("which repeat what is known"), "{page}");
    let row = page.lines().find(|l| l.starts_with("<tr><td>3:")).expect("line 3");
    assert!(row.contains("infeasible") && row.contains("covered"), "{row}");
}

/// A second exploration goes on where the first stopped; what the first found is told again.
#[test]
fn an_exploration_goes_on() {
    let place = Place::new("goes-on");
    place.build("crash", CRASH);
    let explore = |more: &[&str]| {
        let fixed = ["explore", "--runs", "1", "--format", "json", "--quiet"];
        let (status, told) = place.run(&[&fixed, more, &["--", "./crash", "5"]].concat());
        (status, json(&told))
    };
    let explored = |report: &serde_json::Value| -> u64 {
        let notices = report["notices"].to_string();
        let count = notices
            .split("explored ")
            .nth(1)
            .and_then(|rest| rest.split(' ').next());
        count.expect("how many").parse().expect("a number")
    };
    let (status, first) = explore(&["--most-inputs", "3"]);
    assert_eq!((status, explored(&first)), (0, 3), "{first}");
    let (status, second) = explore(&["--most-inputs", "60"]);
    assert_eq!((status, explored(&second)), (1, 63), "{second}");
    assert!(
        second["notices"]
            .to_string()
            .contains("continued an earlier exploration of 3 inputs")
    );
    let (_, ended) = explore(&[]);
    let (status, again) = explore(&[]);
    assert_eq!(explored(&ended), explored(&again));
    assert_eq!(status, 1, "{again}");
    assert_eq!(
        again["findings"][0]["input"]["differences"][0], "arguments \"4321\"",
        "{again}"
    );
    let (_, anew) = explore(&["--anew", "--most-inputs", "3"]);
    assert_eq!(explored(&anew), 3);
}

/// A bad end that was met is told when the budget ends the exploration, too.
#[test]
fn the_end_of_the_budget_loses_no_bad_end() {
    let place = Place::with_clock("budget-ends");
    // The budget ends in the first run of another input after the failure has shown in a detection run too.
    let source = "#include <stdlib.h>\n\
        int main(int argc, char **argv) { if (argc > 1 && argv[1][0] == 'Q') advance_clock(1), abort();\n\
        if (advance_clock(0) > 1) advance_clock(HOUR);\n\
        return argc > 1 && (atoi(argv[1]) == 4321 || atoi(argv[1]) == 987654); }\n";
    place.build("slow", source);
    let arguments = ["explore", "--quiet", "--format", "json", "--budget", "30m", "-j", "1"];
    let (status, told) = place.run(&[&arguments[..], &["--", "./slow", "5"]].concat());
    let told = json(&told);
    assert_eq!((status, &told["findings"][0]["kind"]), (1, &"crash".into()), "{told}");
}

/// How many runs go on at a time is no matter to what comes out.
#[test]
fn side_by_side_is_one_by_one() {
    let place = Place::new("side-by-side");
    place.build("crash", CRASH);
    let explore = |jobs: &str| {
        let (_, told) = place.run(&[
            "explore",
            "--anew",
            "--runs",
            "1",
            "-j",
            jobs,
            "--most-inputs",
            "70",
            "--format",
            "json",
            "--quiet",
            "--",
            "./crash",
            "5",
        ]);
        let report = json(&told);
        (report["notices"].to_string(), report["findings"].to_string())
    };
    assert_eq!(explore("1"), explore("3"));
}

/// Input goes through a thread's argument, a thread-local variable, a queue, an atomic and a thread's result.
const HANDED_ON: &str = "#include <pthread.h>\n#include <semaphore.h>\n#include <stdatomic.h>\n#include <stdlib.h>\n\
    static _Thread_local volatile long own; static long queue[2]; static sem_t filled; static atomic_long sum, next;\n\
    static void *put(void *p) { own = (long)p; if (own == 'x') own++; queue[next++] = own; sem_post(&filled); return p; }\n\
    static void *take(void *p) { sem_wait(&filled); sem_wait(&filled); sum += queue[0]; sum += queue[1];\n\
    return sum == 77 ? p : (void *)(sum * 3); }\n\
    int main(int argc, char **argv) { pthread_t t[3]; void *got; sem_init(&filled, 0, 0); pthread_create(t, 0, take, 0);\n\
    for (int i = 0; i < 2; i++) pthread_create(t + 1 + i, 0, put, (void *)(long)argv[1][i]);\n\
    pthread_join(t[1], 0); pthread_join(t[2], 0); pthread_join(t[0], &got); if ((long)got == 600) abort(); return 0; }\n";

#[test]
fn path_constraints_across_threads_are_the_same_twenty_times() {
    let place = Place::new("twenty");
    place.build("threads", HANDED_ON);
    let explore = |text: &str| {
        let command = format!("explore --anew -q --most-inputs 5 --format json -- ./threads {text}");
        let report = json(&place.run(&command.split(' ').collect::<Vec<_>>()).1);
        assert_eq!(report["findings"][0]["kind"], "crash", "{report}");
        assert!(!report["notices"].to_string().contains("left the path"), "{report}");
        report["stats"]["exploration"]["digest"].to_string()
    };
    let digests: BTreeSet<String> = (0..20).map(|_| explore("ab")).collect();
    assert_eq!(digests.len(), 1);
    assert!(!digests.contains(&explore("xb")));
}

/// The program's name says what becomes of its argument's first byte. Afterwards the second one decides.
const UNSUPPORTED: &str = "#include <setjmp.h>\n#include <stdlib.h>\n#include <string.h>\n#include <sys/mman.h>\n\
    extern int plain(int); static jmp_buf back; volatile int sink;\n\
    int main(int argc, char **argv) { if (argc != 2) return 0; int n = argv[1][0]; const char *name = argv[0] + 2;\n\
    if (!strcmp(name, \"assembly\")) __asm__(\"incl %0\" : \"+r\"(n));\n\
    if (!strcmp(name, \"float\")) n = n * 0.7;\n\
    if (!strcmp(name, \"jump\") && (sink = setjmp(back)) == 0) longjmp(back, n | 1);\n\
    if (!strcmp(name, \"library\")) n = plain(n);\n\
    if (!strcmp(name, \"text\")) n = strverscmp(argv[1], \"1.2\");\n\
    if (!strcmp(name, \"written\")) { char *code = mmap(0, 4096, 7, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);\n\
      memcpy(code, \"\\x89\\xf8\\xc3\", 3); n = ((int (*)(int))code)(n); }\n\
    if (argv[1][0] && argv[1][1] == 'Q') abort();\n\
    if (!strcmp(name, \"loop\")) for (int i = 0; i < 600000; i++) sink = sink * 31 + n;\n\
    sink = n; return 0; }\n";

#[test]
fn what_has_no_expressions_is_counted_and_the_rest_is_explored() {
    let place = Place::new("unsupported");
    place.write("plain.c", "int plain(int n) { return n + 1; }\n");
    let mut compiler = std::process::Command::new("cc");
    compiler.args(["-shared", "-fPIC", "plain.c", "-o", "libplain.so"]);
    assert!(compiler.current_dir(place.join("")).status().unwrap().success());
    let library = place.join("libplain.so");
    let flags = ["-O1", "-D_GNU_SOURCE", library.to_str().unwrap()];
    let program = place.build_with("cc", "nothing.c", UNSUPPORTED, &flags);
    let notes = ["not modelled", "without bitcode", "did not fit"];
    for (name, note) in [
        ("nothing", None),
        ("assembly", Some(0)),
        ("float", Some(0)),
        ("jump", Some(0)),
        ("library", Some(1)),
        ("text", Some(1)),
        ("written", Some(1)),
        ("loop", Some(2)),
    ] {
        let _ = std::fs::hard_link(&program, place.join(name));
        let command = format!("explore --anew -q --fail-fast --most-inputs 8 --format json -- ./{name} ab");
        let report = json(&place.run(&command.split(' ').collect::<Vec<_>>()).1);
        let told = notes.map(|note| report["notices"].to_string().contains(note));
        assert_eq!(told, [0, 1, 2].map(|n| note == Some(n)), "{name}: {report}");
        assert_eq!(report["findings"][0]["kind"], "crash", "{name}: {report}");
    }
}

/// A race behind a command of four bytes, which stands behind 200 branches that lead nowhere, and one in code that no input reaches.
fn far_race() -> String {
    let idle: String = (0..200)
        .map(|n| format!("if (in[{n}] == 'x') idle[{n}]++;\n"))
        .collect();
    format!(
        "#include <pthread.h>\n#include <unistd.h>\nunsigned char in[204]; int shared, never, idle[200];\n\
         static void *one(void *p) {{ shared++; return p; }}\nstatic void *other(void *p) {{ never++; return p; }}\n\
         #define TWICE(f) {{ pthread_t a, b; pthread_create(&a, 0, f, 0); pthread_create(&b, 0, f, 0); \
         pthread_join(a, 0); pthread_join(b, 0); }}\n\
         static int command(void) {{ if (in[201] == 'a') if (in[202] == 'i') if (in[203] == 'm') return 7; return 0; }}\n\
         int main(void) {{ if (read(0, in, sizeof in) != sizeof in) return 0;\n{idle}\
         if (in[200] == '!' && command() == 7) TWICE(one)\nif (idle[0] > 1) TWICE(other)\nreturn 0; }}\n"
    )
}

#[test]
fn static_warnings_ask_for_the_inputs_that_reach_them() {
    let place = Place::new("aimed");
    place.build("far", &far_race());
    place.write("in", &".".repeat(204));
    let hunt = |more: &[&str]| {
        let options = [
            "hunt",
            "--explore",
            "--most-inputs",
            "40",
            "--suspected",
            "--stdin",
            "in",
        ];
        place.run(&[&options, more, &["--", "./far"]].concat())
    };
    // Without warnings, the search steers toward the start of a thread.
    assert_eq!(hunt(&[]).0, 1);
    let (status, told) = hunt(&["--scan"]);
    assert!(
        status == 1 && told.contains("bug (no failure seen): data race on global `shared`"),
        "{told}"
    );
    assert!(
        told.contains("0 reached by the given input, 1 by others, 1 by none"),
        "{told}"
    );
    assert!(told.contains("unproven: data race on global `never`"), "{told}");
}

#[test]
fn what_is_fixed_is_no_input() {
    let place = Place::new("fixed");
    place.build("crash", CRASH);
    let explore = |fixed| place.run(&["explore", "--fixed", fixed, "--", "./crash", "1"]);
    let (status, told) = explore("time,arguments");
    assert!(status == 0 && told.contains("explored 1 input "), "{told}");
    assert_eq!(explore("time,environment").0, 1);
    assert_eq!(explore("weather").0, 2);
}
