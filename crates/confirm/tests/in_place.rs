//! A run in place is the run that a fresh process makes: the same records, addresses, outputs and end.
//!
//! Needs an installation in `dist` (`cargo xtask build`).

use crate::cheap_runs::{detect, directed, observable, random};
use deadheat_confirm::stage::in_place;
use deadheat_confirm::{End, Host, Program, Run, Stage, StageOptions};
use deadheat_wire::plan::{Mode, Plan, Policy};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

/// `START` precedes the first thread. `ONE` and `OTHER` run beside each other, with scheduling points around them, and `END` follows.
const FRAME: &str = r#"
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
char *volatile p, *volatile q, name[4096]; volatile int n; int fd, ends[2]; sigjmp_buf back;
#define MAP(size, protection) mmap(0, size, protection, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
#define STEP(work) pthread_mutex_lock(&m); { work; } pthread_mutex_unlock(&m)
void deep(int left) { volatile char frame[1000]; frame[left % 1000] = 1; if (left) deep(left - 1); frame[n] = 0; }
void jump(int signal) { siglongjmp(back, signal); }
void again(int number) { signal(number, jump); raise(number); write(1, "raised", 6); }
void repair(int signal) { mprotect(p, 4096, 3); }
void *other(void *a) { STEP(); STEP(OTHER); return a; }
int main(void) {
    pthread_t t;
    START;
    pthread_create(&t, 0, other, 0);
    STEP(); STEP(ONE);
    pthread_join(t, 0);
    END;
    printf(" %p %p %d %p", p, q, n, malloc(1));
}
"#;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// A directory with a built program.
struct Built(PathBuf);

impl Built {
    fn new(name: &str, source: &str, compiler: &[&str]) -> Built {
        let path = std::env::temp_dir().join(format!("dh-place-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(path.join(name), source).unwrap();
        std::fs::write(path.join("data"), "abcdefgh").unwrap();
        let dist = std::env::var_os("DEADHEAT_DIST").map_or_else(|| root().join("dist"), PathBuf::from);
        let mut command = Command::new(dist.join("bin/deadheat"));
        command
            .args(compiler)
            .args(["-g", "-O1", "-pthread", "-w", name, "-o", "program"]);
        assert!(
            command
                .current_dir(&path)
                .status()
                .expect("run `cargo xtask build` first")
                .success()
        );
        Built(path)
    }

    fn framed(name: &str, [start, one, other, end]: [&str; 4]) -> Built {
        let source = FRAME
            .replace("START", start)
            .replace("ONE", one)
            .replace("OTHER", other)
            .replace("END", end);
        Built::new(&format!("{name}.c"), &source, &["cc"])
    }

    /// One of the programs with which the runtime is tested by itself.
    fn of_runtime(name: &str, compiler: &[&str]) -> Built {
        let source = std::fs::read_to_string(root().join("xtask/checks/tests/runtime").join(name)).unwrap();
        Built::new(name, &source, compiler)
    }

    fn pair(&self, argument: &str) -> Pair {
        self.pair_of(argument, None)
    }

    fn pair_of(&self, argument: &str, host: Option<Arc<Host>>) -> Pair {
        let mut program = Program::find(self.0.join("program").as_os_str(), vec![argument.into()]).unwrap();
        (program.directory, program.stdin) = (self.0.clone(), b"xyz".to_vec());
        let options = [None, host].map(|host| StageOptions {
            host,
            ..StageOptions::default()
        });
        let [fresh, placed] = options.map(|options| Stage::new(program.clone(), options).unwrap());
        placed.serve(
            &fresh
                .executor()
                .run(&Plan::new(Mode::Schedule, Policy::Fifo))
                .unwrap()
                .records,
        );
        Pair { fresh, placed }
    }
}

impl Drop for Built {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A stage that starts each run by itself, and one that makes them in place.
struct Pair {
    fresh: Stage,
    placed: Stage,
}

impl Pair {
    fn same(&self, mode: Mode, policy: Policy) -> Run {
        let mut plan = Plan::new(mode, policy);
        plan.hang_yields = 5000;
        let [fresh, placed] = [&self.fresh, &self.placed].map(|stage| stage.executor().run(&plan).unwrap());
        // Paths in a run's own directory have its number.
        let shown = |run: &Run| {
            let mut run = run.clone();
            run.records
                .used
                .retain(|used| !matches!(used.record, deadheat_wire::usage::Use::File(..)));
            observable(&run)
        };
        let (expected, found) = (shown(&fresh), shown(&placed));
        let first = expected
            .split(' ')
            .zip(found.split(' '))
            .take_while(|(a, b)| a == b)
            .count();
        let around = |text: &str| Vec::from_iter(text.split(' ').skip(first.saturating_sub(8)).take(16)).join(" ");
        assert_eq!(
            around(&expected),
            around(&found),
            "{:?} {:?}",
            self.fresh.program.file,
            (plan.mode, plan.policy)
        );
        fresh
    }

    /// The different ends of this many random schedules, every other one with detection.
    fn ends(&self, count: u64) -> Vec<End> {
        let mode = |seed: u64| [Mode::Schedule, Mode::Granules { per_signature: 16 }][seed as usize % 2].clone();
        let mut ends: Vec<End> = (0..count).map(|seed| self.same(mode(seed), random(seed)).end).collect();
        ends.sort_by_key(|end| format!("{end:?}"));
        ends.dedup();
        ends
    }

    fn assert_in_place(&self, count: u64) {
        match in_place::why_worker_reuse_is_unavailable() {
            // The harness would capture `eprintln!`.
            Some(why) => _ = writeln!(std::io::stderr(), "skipped: {why}"),
            None => assert_eq!(
                self.placed.runs_in_reused_worker(),
                count,
                "{:?}",
                (&self.fresh.program.file, &self.fresh.program.args)
            ),
        }
        assert!(
            in_place::reused_process_mismatch().is_none(),
            "{:?}",
            in_place::reused_process_mismatch()
        );
    }
}

const PASSES: End = End::Exit(0);
const FAULTS: End = End::Signal(libc::SIGSEGV);

#[test]
fn memory_faults_and_is_reused_as_in_a_fresh_process() {
    let programs = [
        (
            "unmapped",
            ["p = MAP(4096, 3)", "n = ++*p", "munmap(p, 4096)", ""],
            FAULTS,
        ),
        ("freed", ["p = malloc(1 << 20)", "n = ++p[9000]", "free(p)", ""], FAULTS),
        (
            "uncommitted",
            [
                "",
                "p = MAP(4096, 0); STEP2; n = ++*p",
                "if (p) mprotect(p, 4096, 3)",
                "",
            ],
            FAULTS,
        ),
        (
            "protected",
            ["p = MAP(4096, 3); *p = 1", "n = ++*p", "mprotect(p, 4096, 1)", ""],
            FAULTS,
        ),
        ("overflow", ["", "n = 1", "deep(n ? 100000 : 100)", ""], FAULTS),
        ("main_overflow", ["", "deep(n ? 100000 : 5000)", "n = 1", ""], FAULTS),
        (
            "aba",
            [
                "p = MAP(4096, 3)",
                "munmap(p, 4096)",
                "q = MAP(4096, 3); n = ++*q",
                "if (p == q) abort()",
            ],
            End::Signal(libc::SIGABRT),
        ),
        (
            "much_discarded",
            [
                "p = MAP(4 << 20, 3); memset(p, 5, 4 << 20)",
                "if (p[9] != 5) abort(); for (int i = 0; i < 2; i++) { ++p[9]; madvise(p, 3 << 20, MADV_DONTNEED); }",
                "p[5000] = 1",
                "if (p[9] || p[(3 << 20) - 1] || p[3 << 20] != 5) abort(); if (p[5000]) exit(3)",
            ],
            End::Exit(3),
        ),
        (
            "discarded",
            [
                "p = MAP(8192, 3); *p = 5",
                "madvise(p, 8192, MADV_DONTNEED)",
                "++p[5000]",
                "if (*p + p[5000]) exit(3)",
            ],
            End::Exit(3),
        ),
        (
            "moved",
            [
                "p = malloc(1 << 20); *p = 1",
                "p = realloc(p, 9 << 20)",
                "n = ++*p + ++p[9999]; q = p",
                "if (p == q) exit(3)",
            ],
            End::Exit(3),
        ),
    ];
    for (name, parts, failure) in programs {
        let one = parts[1].replace("STEP2", "pthread_mutex_unlock(&m); pthread_mutex_lock(&m)");
        let built = Built::framed(name, [parts[0], &one, parts[2], parts[3]]);
        let pair = built.pair("");
        assert_eq!(pair.ends(24), [PASSES, failure], "{name}");
        pair.assert_in_place(24);
    }
}

#[test]
fn handlers_files_and_descriptors_begin_anew() {
    let temporary = r#"sprintf(name, "%s/made", getenv("TMPDIR"))"#;
    let programs = [
        (
            "jump",
            [
                "signal(SIGSEGV, jump)",
                "if (!sigsetjmp(back, 1)) *p = 1",
                "if (!(n = sigsetjmp(back, 1))) *q = 1",
                "",
            ],
        ),
        (
            "repair",
            ["p = MAP(4096, 0)", "signal(SIGSEGV, repair); n = ++*p", "", ""],
        ),
        (
            "standard",
            [
                "putchar(getchar()); fflush(stdout)",
                "read(0, name, 1); write(2, name, 1)",
                "dup2(1, 2)",
                "close(0); n = dup(1)",
            ],
        ),
        (
            "descriptors",
            [
                "",
                "pipe(ends); write(ends[1], name, 1)",
                "n = open(\"data\", O_RDONLY)",
                "read(n, name, 2); puts(name)",
            ],
        ),
        (
            "temporary",
            [
                temporary,
                "n += open(name, O_CREAT | O_EXCL | O_WRONLY, 0600)",
                "n += 10 * unlink(name)",
                "",
            ],
        ),
        (
            "file",
            [
                "",
                "p = mmap(0, 8, 3, MAP_PRIVATE, open(\"data\", O_RDONLY), 0); n = ++*p",
                "q = MAP(4096, 3)",
                "",
            ],
        ),
        ("directory", ["", "n = access(\"data\", R_OK)", "chdir(\"/\")", ""]),
        (
            "usual-policy",
            [
                "",
                "n = pthread_setschedparam(pthread_self(), 0, &(struct sched_param){0})",
                "n += sched_getscheduler(0)",
                "",
            ],
        ),
        (
            "names",
            [
                "",
                "pthread_setname_np(pthread_self(), \"one\")",
                "pthread_getname_np(pthread_self(), name, 16); puts(name)",
                "",
            ],
        ),
    ];
    for (name, parts) in programs {
        let built = Built::framed(name, parts);
        let pair = built.pair("");
        assert_eq!(pair.ends(8), [PASSES], "{name}");
        assert!(
            pair.placed.runs_in_reused_worker() > 0 || in_place::why_worker_reuse_is_unavailable().is_some(),
            "{name}"
        );
    }
}

#[test]
fn what_test_frameworks_do_needs_no_other_process() {
    let events = "epoll_ctl(fd = epoll_create1(0), EPOLL_CTL_ADD, n = eventfd(0, 0), &(struct epoll_event){EPOLLIN})";
    let programs = [
        (
            "raised",
            [
                "signal(SIGSEGV, again)",
                "if (!(n = sigsetjmp(back, 1))) *p = 1",
                "",
                "",
            ],
        ),
        (
            "epoll",
            [
                events,
                "epoll_wait(fd, &(struct epoll_event){}, 1, 1000)",
                "eventfd_write(n, 1)",
                "",
            ],
        ),
        (
            "flags",
            [
                "",
                "volatile long double z = 0; z = 1 / z",
                r#"short word; asm volatile("fnstsw %0" : "=m"(word)); n = word & 63"#,
                "",
            ],
        ),
        ("interrupt", ["signal(SIGINT, jump)", "", "", ""]),
        (
            "moved",
            ["", r#"if (access("data", 0) || chdir("/")) return 9"#, "", ""],
        ),
        (
            "watched",
            [
                "",
                r#"fd = inotify_init(); n = inotify_rm_watch(fd, inotify_add_watch(fd, ".", IN_CREATE))"#,
                "",
                "",
            ],
        ),
        (
            "socket",
            [
                "",
                "poll(&(struct pollfd){socket(AF_INET, SOCK_DGRAM, 0), POLLIN}, 1, 1000)",
                "",
                "",
            ],
        ),
        (
            "written",
            ["", "n = open(\"new\", O_CREAT | O_EXCL | O_WRONLY, 0600)", "", ""],
        ),
    ];
    for (name, parts) in programs {
        let built = Built::framed(name, parts);
        let pair = built.pair("");
        assert_eq!(pair.ends(8), [PASSES], "{name}");
        pair.assert_in_place(8);
        assert_eq!(pair.placed.forked_after_start_up(), 0, "{name}");
    }
}

#[test]
fn a_run_that_needs_a_process_is_made_again_and_leaves_nothing_behind() {
    let shared = format!("/dev/shm/dh-place-{}", std::process::id());
    for (name, path) in [("private", "made"), ("shared", &shared)] {
        let start = format!(r#"if (mkdir("{path}", 0700)) return 9"#);
        let end = format!(r#"n = syscall(SYS_getpgid, 0) > 0; rmdir("{path}")"#);
        let built = Built::framed(name, [&start, "", "", &end]);
        let pair = built.pair("");
        assert_eq!(pair.ends(4), [PASSES], "{name}");
        assert_eq!(pair.placed.runs(), 4);
        pair.assert_in_place(0);
    }
}

#[test]
fn every_kind_of_plan_begins_after_one_start_up() {
    let built = Built::framed(
        "plans",
        ["printf(\"start\"); fflush(stdout); p = calloc(1, 1)", "", "", ""],
    );
    let source = std::fs::read_to_string(built.0.join("plans.c")).unwrap();
    let built = Built::new("racy.c", &source.replace("STEP(); STEP();", "STEP(); ++*p;"), &["cc"]);
    let pair = built.pair("");
    let mut meetings = 0;
    for seed in 0..6 {
        let [targets] = &detect(seed % 2 == 1, |mode| pair.same(mode, Policy::Pos { seed: 1 }))[..] else {
            panic!("the program has one pair");
        };
        meetings += pair
            .same(Mode::Confirm(targets.clone()), directed(seed, None))
            .records
            .meetings
            .len();
        pair.same(Mode::Schedule, random(seed));
    }
    assert!(meetings > 0);
    pair.assert_in_place(24);
}

/// A program with this constructor, which prints its argument and what the constructor has left in `p`.
fn with_constructor(name: &str, constructor: &str, end: &str) -> Built {
    let constructor = format!("__attribute__((constructor)) void early(int c, char **v) {{ {constructor}; }}\n");
    let source = FRAME.replace("int main(void)", &format!("{constructor}int main(int c, char **v)"));
    let parts = [
        ("START", "puts(v[1])"),
        ("ONE", "if (p) puts(p)"),
        ("OTHER", ""),
        ("END", end),
    ];
    let source = parts.iter().fold(source, |source, (from, to)| source.replace(from, to));
    Built::new(&format!("{name}.c"), &source, &["cc"])
}

const ARGUMENTS: [&str; 4] = ["data", "a much longer argument", "", "data"];

#[test]
fn tests_get_their_own_arguments_whatever_their_constructors_do() {
    let constructors = [
        ("nothing", ""),
        ("reads", "p = strdup(v[1])"),
        ("keeps", "p = v[1]"),
        ("passes", "p = v[1]; if (access(p, R_OK)) p = 0; else p = \"found\""),
        (
            "listed",
            "fd = open(\"/proc/self/cmdline\", O_RDONLY); n = read(fd, name, 999); close(fd)",
        ),
        (
            "variables",
            "extern char **environ; p = environ[0]; setenv(\"A\", \"b\", 1)",
        ),
        (
            "thread",
            "pthread_t t; pthread_create(&t, 0, other, 0); pthread_join(t, 0)",
        ),
    ];
    for (name, constructor) in constructors {
        let (built, host) = (
            with_constructor(name, constructor, "q = v[1]"),
            Arc::new(Host::default()),
        );
        for argument in ARGUMENTS {
            let pair = built.pair_of(argument, Some(host.clone()));
            assert_eq!(pair.ends(4), [PASSES], "{name}");
            pair.assert_in_place(4);
        }
    }
}

#[test]
fn the_tests_of_an_executable_share_their_constructors() {
    let draws = r#"long r = SYS_getrandom; asm volatile("syscall" : "+a"(r) : "D"(name), "S"(8), "d"(0) : "rcx", "r11", "memory")"#;
    let built = with_constructor("shared", draws, r#"fprintf(stderr, "%lx", *(long *)name)"#);
    let host = Arc::new(Host::default());
    let drawn = ARGUMENTS.map(|argument| {
        let pair = built.pair_of(argument, Some(host.clone()));
        let run = pair
            .placed
            .executor()
            .run(&Plan::new(Mode::Schedule, random(1)))
            .unwrap();
        assert!(run.stdout.text().starts_with(&format!("{argument}\n ")));
        run.stderr.text().to_string()
    });
    assert!(
        drawn.iter().all(|number| *number == drawn[0]) || in_place::why_worker_reuse_is_unavailable().is_some(),
        "{drawn:?}"
    );
}

#[test]
fn a_long_start_up_that_keeps_a_file_open_is_made_once() {
    // Only a start-up of 2 ms gets a checkpoint. The chain of dependent operations takes over 60 million cycles on any processor.
    let start = r#"printf("start"); fflush(stdout); fd = open("data", O_RDONLY); read(fd, name, 1);
        unsigned long x = 1; for (int i = 0; i < 12000000; i++) { x = x * x + 12345; x ^= x >> 7; asm volatile("" : "+r"(x)); }
        for (int i = 0; i < 50; i++) { p = malloc(1 << 20); memset(p, i, 1 << 20); free(p); } p = calloc(1, 1)"#;
    let [one, other] = [
        "read(fd, p, 1); putchar(*p); fflush(stdout)",
        "read(fd, p, 1); n = getchar()",
    ];
    let built = Built::framed("open", [start, one, other, "n += lseek(fd, 0, SEEK_CUR)"]);
    let pair = built.pair("");
    assert_eq!(pair.ends(12), [PASSES]);
    pair.assert_in_place(12);
    assert!(pair.placed.forked_after_start_up() >= 11);
}

#[test]
fn the_programs_that_test_the_runtime_run_the_same() {
    let endings =
        "segv abort assert overflow exit _exit quick_exit lock-order self-deadlock lost-wakeup hang main-leaves";
    let programs = [
        ("primitives.c", &["cc"][..], ""),
        ("library.cc", &["c++", "-std=c++20"], ""),
        ("endings.c", &["cc"], endings),
        ("outside.c", &["cc"], "signals cancel sockets"),
        ("addresses.c", &["cc"], ""),
        ("many.c", &["cc"], "500"),
        ("thread_state.c", &["cc"], " end"),
        ("registers.c", &["cc", "-mavx2"], ""),
    ];
    for (name, compiler, arguments) in programs {
        let built = Built::of_runtime(name, compiler);
        for argument in arguments.split(' ') {
            let pair = built.pair(argument);
            pair.ends(4);
            if !matches!(name, "outside.c" | "thread_state.c") {
                pair.assert_in_place(4);
            }
        }
    }
}
