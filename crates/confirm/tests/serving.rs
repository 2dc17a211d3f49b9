//! Runs that a server forks are the very runs that are started one by one: same schedules, same records, same
//! addresses, same outputs and ends, whatever the program does.
//!
//! Needs an installation in `dist` (`cargo xtask build`).

use deadheat_confirm::run::pool;
use deadheat_confirm::{End, Host, Program, Records, Run, Stage, StageOptions, StopReason};
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

/// What a program finds of itself: addresses, mappings, descriptors, signals, its place among processes, its input.
const ITSELF: &str = r#"
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/resource.h>
#include <unistd.h>
extern char **environ;
static int data;
static void *thread(void *a) { int here; data++; printf("thread's stack %p\n", (void *)&here); return a; }
/* The strings of a file of /proc, but for the names of the run's directory, which it compares with its own. */
static void strings(const char *path, char **own) {
    FILE *file = fopen(path, "r"); char *text = 0; size_t room = 0;
    for (; getdelim(&text, &room, 0, file) > 0 && *own; own++)
        printf("%d %s\n", strstr(text, "TUNABLES") ? 0 : strcmp(text, *own), strstr(text, "/dh-") ? "" : text);
    printf("%d %d\n", feof(file), !*own); fclose(file);
}
/* Which words deep in the stack were ever written. */
__attribute__((noinline)) static long residue(void) {
    volatile long *frame = __builtin_frame_address(0); long used = 0;
    for (int i = 1024; i < 8192; i++) used += frame[-i] != 0;
    return used;
}
int main(int argc, char **argv) {
    int here; char line[4096]; sigset_t mask; struct sigaction action; struct rlimit limit;
    printf("residue %ld\n", residue());
    for (int i = 0; i <= argc; i++) printf("%p\n", (void *)argv[i]);
    printf("%lx %lx %s\n", getauxval(AT_RANDOM), getauxval(AT_EXECFN), getenv("TEST"));
    strings("/proc/self/cmdline", argv); strings("/proc/self/environ", environ);
    while (fgets(line, sizeof line, stdin)) printf("input %s", line);
    printf("%p %p %p %p %p %s %s\n", (void *)&here, malloc(10), (void *)&data, (void *)printf, (void *)argv, argv[0], argv[1]);
    for (int fd = 0; fd < 64; fd++) printf("%d", fcntl(fd, F_GETFL));
    for (int fd = 0; fd < 3; fd++) printf(" %d %d", fcntl(fd, F_GETFD), (int)lseek(fd, 0, SEEK_CUR) >= 0);
    printf("\nnext descriptor %d\n", open("/dev/null", O_RDONLY));
    sigprocmask(SIG_BLOCK, 0, &mask);
    for (int s = 1; s < 65; s++) {
        int known = sigaction(s, 0, &action);
        printf("%d%d%d ", known, sigismember(&mask, s), action.sa_handler == SIG_IGN);
    }
    printf("\n%d %d %d %d\n", getpid() == getpgrp(), getppid() == getpgrp(), getpid() == gettid(), setsid() == getpid());
    for (int r = 0; r < RLIM_NLIMITS; r++) getrlimit(r, &limit) || printf("%lx %lx\n", limit.rlim_cur, limit.rlim_max);
    for (char **e = environ; *e; e++) printf("%p %zu\n", (void *)*e, strlen(*e));
    pthread_t t, u;
    for (int round = 0; round < 2; round++) {
        FILE *maps = fopen("/proc/self/maps", "r");
        while (fgets(line, sizeof line, maps)) printf("%.*s\n", (int)strcspn(line, " ") + 5, line);
        fclose(maps);
        pthread_create(&t, 0, thread, 0); pthread_create(&u, 0, thread, 0);
        pthread_join(t, 0); pthread_join(u, 0);
    }
    printf("%s %d\n", getcwd(line, sizeof line), data);
    return argc;
}
"#;

/// Ends in many ways, by the schedule.
const ENDS: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
static pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_MUTEX_INITIALIZER;
static int x, *p;
static void *f(void *v) {
    for (int i = 0; i < 3; i++) { x++; pthread_mutex_lock(&a); pthread_mutex_lock(&b); x++; pthread_mutex_unlock(&b); pthread_mutex_unlock(&a); }
    p = malloc(8); return v;
}
static void *g(void *v) {
    for (int i = 0; i < 3; i++) { x++; pthread_mutex_lock(&b); x++; pthread_mutex_unlock(&b); }
    if (x == 6) { pthread_mutex_lock(&b); pthread_mutex_lock(&a); pthread_mutex_unlock(&a); pthread_mutex_unlock(&b); }
    if (x == 7) exit(7);
    if (x == 8) kill(0, SIGKILL);
    if (x == 9) kill(0, SIGTERM);
    *p = x; free(p); return v;
}
int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, f, 0); pthread_create(&u, 0, g, 0);
    pthread_join(t, 0); pthread_join(u, 0);
    printf("%d\n", x); assert(x != 11); return x == 12 ? 0 : 1;
}
"#;

/// Fails if it finds what a run before it left; some schedules leave it.
const WRITES: &str = r#"
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static volatile int x;
static void *f(void *v) {
    for (int i = 0; i < 3; i++) { int was = x; pthread_mutex_lock(&m); pthread_mutex_unlock(&m); x = was + 1; }
    return v;
}
int main(void) {
    pthread_t t, u; struct stat s;
    if (!access("made", F_OK) || access("kept", F_OK) || access("below/kept", F_OK)) return 9;
    if (stat("kept", &s) || s.st_size != 1 || s.st_mode & 1) return 8;
    pthread_create(&t, 0, f, 0); pthread_create(&u, 0, f, 0);
    pthread_join(t, 0); pthread_join(u, 0);
    if (x == 5) close(open("made", O_CREAT | O_WRONLY, 0600));
    if (x == 4) unlink("below/kept");
    if (x == 3) chmod("kept", 0777);
    if (x == 2) truncate("kept", 0);
    return x;
}
"#;

struct Place(PathBuf);

impl Place {
    fn new(name: &str) -> Place {
        let path = std::env::temp_dir().join(format!("dh-serving-{}-{name}", std::process::id()));
        std::fs::create_dir_all(path.join("below")).expect("a directory");
        for file in ["kept", "below/kept"] {
            std::fs::write(path.join(file), "k").expect("a file");
        }
        Place(path)
    }

    fn stage(&self, source: &str, stdin: &[u8]) -> Stage {
        let stdin = stdin.to_vec();
        Stage::new(Program { stdin, ..self.build(source) }, StageOptions::default())
            .inspect(Stage::keep_kernel_threads)
            .expect("a stage")
    }

    fn compile(&self, arguments: &[&str]) {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let dist = std::env::var_os("DEADHEAT_DIST").map_or_else(|| root.join("dist"), PathBuf::from);
        let tool = dist.join("bin/deadheat");
        assert!(tool.exists(), "run `cargo xtask build` first");
        let mut compiler = Command::new(tool);
        compiler.args(["cc", "-g", "-O1", "-pthread", "-w", "program.c"]).args(arguments);
        assert!(compiler.current_dir(&self.0).status().expect("a compiler").success());
    }

    fn build(&self, source: &str) -> Program {
        std::fs::write(self.0.join("program.c"), source).expect("a source");
        self.compile(&["-o", "program"]);
        let name = self.0.join("program").into_os_string();
        let mut program = Program::find(&name, vec![OsString::from("word")]).expect("a program");
        program.directory.clone_from(&self.0);
        program
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// All that is known of a run, but for process ids and what it took.
fn shown(run: Run) -> String {
    let mut records: Records = run.records;
    let named = records.processes.iter_mut().flat_map(|process| process.objects.drain());
    let mut objects: Vec<String> = named.map(|object| format!("{object:?}")).collect();
    objects.sort();
    let ends = records.ended.iter_mut().chain(&mut records.children);
    ends.for_each(|ended| ended.record.pid = 0);
    records.since_news = None;
    if let Some(started) = &mut records.started {
        started.pid = 0;
    }
    format!(
        "{:?}\n{objects:?}\n{:?}\n{:?}\n{records:#?}",
        run.end,
        run.stdout.text(),
        run.stderr.text()
    )
}

/// Makes the same runs twice, once by servers; how they ended.
fn compared(name: &str, source: &str, stdin: &[u8], seeds: u64) -> (Vec<End>, u64) {
    let place = Place::new(name);
    let mut one_by_one = place.stage(source, stdin);
    let mut by_servers = place.stage(source, stdin);
    let ordinary = one_by_one
        .executor()
        .run(&Plan::new(Mode::Schedule, Policy::Fifo))
        .expect("a run");
    for stage in [&mut one_by_one, &mut by_servers] {
        stage.leave_network(&ordinary.records);
    }
    by_servers.serve(&ordinary.records);
    let lock_order = Targets {
        lock_order: true,
        atomics: true,
        ..Targets::default()
    };
    let mut ends = Vec::new();
    for seed in 1..=seeds {
        let (mode, policy) = match seed % 4 {
            0 => (Mode::Granules { per_signature: 16 }, Policy::Fifo),
            1 => (Mode::Schedule, Policy::Random { seed, switch: 300 }),
            2 => (Mode::Confirm(lock_order.clone()), Policy::Pos { seed }),
            _ => (
                Mode::Schedule,
                Policy::Pct {
                    seed,
                    depth: 3,
                    steps: 60,
                },
            ),
        };
        let plan = Plan::new(mode, policy);
        let [alone, served] = [&one_by_one, &by_servers].map(|stage| stage.executor().run(&plan).expect("a run"));
        ends.push(alone.end);
        assert_eq!(shown(alone), shown(served), "{name}, seed {seed}");
    }
    (ends, by_servers.served())
}

#[test]
fn a_forked_run_finds_itself_as_one_that_was_started_alone() {
    let (ends, served) = compared("itself", ITSELF, b"first\nsecond\n", 12);
    assert!(ends.iter().all(|end| *end == End::Exit(2)), "{ends:?}");
    assert_eq!(served, 12);
}

#[test]
fn a_forked_run_ends_as_one_that_was_started_alone() {
    let (ends, served) = compared("ends", ENDS, b"", 48);
    let kinds = [
        End::Exit(0),
        End::Exit(1),
        End::Exit(7),
        End::Signal(libc_signal::SEGV),
        End::Signal(libc_signal::TERM),
        End::Stopped(StopReason::Killed),
    ];
    let seen: Vec<&End> = kinds.iter().filter(|end| ends.contains(end)).collect();
    assert!(seen.len() >= 4, "{seen:?}");
    assert!(served >= 36, "{served}");
}

#[test]
fn what_a_run_writes_is_not_there_for_the_next_one() {
    let (ends, served) = compared("writes", WRITES, b"", 32);
    assert!(
        !ends.contains(&End::Exit(9)) && !ends.contains(&End::Exit(8)),
        "{ends:?}"
    );
    assert!(ends.iter().any(|end| *end != End::Exit(6)), "{ends:?}");
    assert_eq!(served, 32, "a server is kept, however often its runs write");
}

/// Writes a file, and asks for a library that it is linked with by another name.
const LOADS_AGAIN: &str = r#"
#include <dlfcn.h>
#include <stdio.h>
extern int value;
int main(void) { fclose(fopen("made", "w")); return dlsym(dlopen("./below/../libvalue.so", RTLD_NOW), "value") != &value; }
"#;

#[test]
fn a_library_is_not_loaded_twice_after_a_run_that_wrote() {
    let place = Place::new("loads");
    std::fs::write(place.0.join("program.c"), "int value;").expect("a file");
    place.compile(&["-shared", "-fPIC", "-o", "libvalue.so"]);
    std::fs::write(place.0.join("program.c"), LOADS_AGAIN).expect("a file");
    place.compile(&["-fPIC", "-L.", "-lvalue", "-Wl,-rpath,$ORIGIN", "-o", "loads"]);
    let mut program = Program::find(place.0.join("loads").as_os_str(), Vec::new()).expect("a program");
    program.directory.clone_from(&place.0);
    let stage = Stage::new(program, StageOptions::default()).expect("a stage");
    let plan = Plan::new(Mode::Schedule, Policy::Fifo);
    stage.serve(&stage.executor().run(&plan).expect("a run").records);
    let ends = [(); 3].map(|()| stage.executor().run(&plan).expect("a run").end);
    assert_eq!((ends, stage.served()), ([End::Exit(0); 3], 3));
}

/// Leaves a connection in `TIME_WAIT` on a fixed port in some schedules, which the next `bind` would fail on.
const CONNECTS: &str = r#"
#include <arpa/inet.h>
#include <pthread.h>
#include <unistd.h>
static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static volatile int x;
static void *f(void *v) {
    for (int i = 0; i < 3; i++) { int was = x; pthread_mutex_lock(&m); pthread_mutex_unlock(&m); x = was + 1; }
    return v;
}
int main(void) {
    struct sockaddr_in at = {AF_INET, htons(4711), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (void *)&at, sizeof at) || listen(listener, 1)) return 9;
    pthread_t t, u;
    pthread_create(&t, 0, f, 0); pthread_create(&u, 0, f, 0);
    pthread_join(t, 0); pthread_join(u, 0);
    if (x < 6 && !connect(client, (void *)&at, sizeof at)) close(accept(listener, 0, 0));
    return x;
}
"#;

#[test]
fn a_connection_of_one_run_is_not_there_for_the_next_one() {
    let (ends, served) = compared("connects", CONNECTS, b"", 24);
    assert!(!ends.contains(&End::Exit(9)), "{ends:?}");
    assert!(ends.iter().any(|end| *end != End::Exit(6)), "{ends:?}");
    assert!(served > 0, "{served}");
}

/// Its argument says what it does: `w` writes a file, `l` loads its library again, and `r` and `b` connect to a fixed port, with and without reusing it.
const LEAVES_RESIDUE: &str = r#"
#include <arpa/inet.h>
#include <dlfcn.h>
#include <stdio.h>
#include <unistd.h>
extern int value;
int main(int count, char **words) {
    char what = *words[1];
    if (what == 'w') return fclose(fopen("made", "wx")) + value;
    if (what == 'l') return dlsym(dlopen("./below/../libvalue.so", RTLD_NOW), "value") != &value;
    struct sockaddr_in at = {AF_INET, htons(4711), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0), reuses = what == 'r';
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &reuses, sizeof reuses);
    if (bind(listener, (void *)&at, sizeof at) || listen(listener, 1) || connect(client, (void *)&at, sizeof at)) return 9;
    return close(accept(listener, 0, 0));
}
"#;

#[test]
fn a_server_is_started_again_only_for_a_run_that_could_notice_the_earlier_ones() {
    let place = Place::new("residue");
    std::fs::write(place.0.join("program.c"), "int value;").expect("a file");
    place.compile(&["-shared", "-fPIC", "-o", "libvalue.so"]);
    std::fs::write(place.0.join("program.c"), LEAVES_RESIDUE).expect("a file");
    place.compile(&["-fPIC", "-L.", "-lvalue", "-Wl,-rpath,$ORIGIN", "-o", "leaves"]);
    for is_in_place in [false, true] {
        let host = Arc::new(Host::default());
        let servers_after = |what: &str| {
            let mut program = Program::find(place.0.join("leaves").as_os_str(), vec![what.into()]).expect("a program");
            program.directory.clone_from(&place.0);
            let options = StageOptions {
                host: Some(host.clone()),
                ..StageOptions::default()
            };
            let stage = Stage::new(program, options).expect("a stage");
            if !is_in_place {
                stage.keep_kernel_threads();
            }
            let ends = [(); 3].map(|()| stage.executor().run(&detection()).expect("a run").end);
            assert_eq!(ends, [End::Exit(0); 3], "{what}");
            (stage.isolation.own_network(), host.servers_started())
        };
        if !servers_after("w").0 {
            return;
        }
        assert_eq!(["w", "l", "r", "b"].map(|what| servers_after(what).1), [1, 2, 2, 5]);
    }
}

/// Two mutexes, one after the other, in blocks of which the second has the first one's address or not, as the input says.
const REUSES: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
static void *locked(size_t size) {
    pthread_mutex_t *volatile m = malloc(size);
    pthread_mutex_init(m, 0); pthread_mutex_lock(m); pthread_mutex_unlock(m); free(m);
    return m;
}
int main(void) { int size = getchar(); return locked(48) == locked(size); }
"#;

#[test]
fn a_schedule_is_the_same_wherever_the_allocator_puts_its_locks() {
    let place = Place::new("reuses");
    let [again, elsewhere] = [b"0", b"z"].map(|size| {
        let stage = place.stage(REUSES, size);
        stage
            .executor()
            .run(&Plan::new(Mode::Schedule, Policy::Fifo))
            .expect("a run")
    });
    assert_eq!((again.end, elsewhere.end), (End::Exit(1), End::Exit(0)));
    assert_eq!(again.records.schedule_hash(), elsewhere.records.schedule_hash());
}

/// A stage that starts each run by itself, and one of this host.
fn stages(program: &Program, host: &Arc<Host>) -> [Stage; 2] {
    [None, Some(host.clone())].map(|host| {
        let options = StageOptions {
            host,
            ..StageOptions::default()
        };
        Stage::new(program.clone(), options).inspect(Stage::keep_kernel_threads).expect("a stage")
    })
}

fn detection() -> Plan {
    Plan::new(Mode::Granules { per_signature: 16 }, Policy::Fifo)
}

#[test]
fn the_tests_of_an_executable_share_its_servers_and_find_themselves_as_if_started_alone() {
    let place = Place::new("suite");
    let built = place.build(ITSELF);
    let host = Arc::new(Host::default());
    let test = |arguments: &[&str], variables: &[(&str, &str)]| {
        let program = Program {
            args: arguments.iter().map(Into::into).collect(),
            environment: variables.iter().map(|(k, v)| (k.into(), v.into())).collect(),
            stdin: arguments.concat().into(),
            ..built.clone()
        };
        for plan in [detection(), Plan::new(Mode::Schedule, Policy::Pos { seed: 1 })] {
            let stages = stages(&program, &host);
            let [alone, served] = stages
                .each_ref()
                .map(|stage| stage.executor().run(&plan).expect("a run"));
            assert_eq!(alone.end, End::Exit(1 + arguments.len() as i32));
            assert_eq!(shown(alone), shown(served), "{arguments:?} {variables:?}");
            assert_eq!(stages[1].served(), 1);
        }
        host.servers_started()
    };
    assert_eq!(test(&["first", "a"], &[("TEST", "1"), ("A", "x")]), 2);
    assert_eq!(test(&[&"long".repeat(40), ""], &[("TEST", ""), ("Z", "é")]), 2);
    assert_eq!(test(&["", "b"], &[("TEST", &"long".repeat(40)), ("B", "=")]), 2);
    // The stack of these has another layout, or the dynamic loader acts on their variables.
    assert_eq!(test(&["one"], &[("TEST", "1"), ("A", "x")]), 4);
    assert_eq!(test(&[&"long".repeat(4000), ""], &[("TEST", "1"), ("A", "x")]), 6);
    assert_eq!(test(&["a", "b"], &[("TEST", "1"), ("LD_PRELOAD", "libm.so.6")]), 8);
    let tunables = ("GLIBC_TUNABLES", "glibc.malloc.perturb=1");
    assert_eq!(test(&["a", "b"], &[("TEST", "1"), tunables]), 10);
    assert_eq!(test(&["longer", "b"], &[("TEST", "22"), tunables]), 10);

    // An overlay remembers that a file was missing. This is here because it ends the servers of every host.
    let place = Place::new("fixture");
    let program = place.build("int access(const char *, int); int main(void) { return !access(\"fixture\", 0); }");
    let end = || {
        stages(&program, &host)[1]
            .executor()
            .run(&detection())
            .expect("a run")
            .end
    };
    assert_eq!(end(), End::Exit(0));
    std::fs::write(place.0.join("fixture"), "").expect("a file");
    pool::files_changed();
    assert_eq!(end(), End::Exit(1));
}

/// Starts processes in the way that its argument names.
const PROCESSES: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>
static int x;
static void *f(void *v) { x++; return v; }
int main(int argc, char **argv) {
    pthread_t t; int status = 0; char line[4096];
    if (!access("made", F_OK)) return 9;
    switch (argv[1][0]) {
    case 's': status = system("echo shell; : > made; exit 3"); break;
    case 'f': if (!fork()) break; wait(&status); break;
    case 'e': if (!fork()) execl(argv[0], argv[0], "none", (char *)0); wait(&status); break;
    case 'd': if (!fork()) { setsid(); usleep(1000); } break;
    case 'c': snprintf(line, sizeof line, "env -i %s none", argv[0]); return system(line);
    }
    pthread_create(&t, 0, f, 0); x++; pthread_join(t, 0);
    printf("%p %d\n", (void *)&t, status);
    return 0;
}
"#;

#[test]
fn a_forked_run_starts_processes_as_one_that_was_started_alone() {
    let place = Place::new("processes");
    let built = place.build(PROCESSES);
    let host = Arc::new(Host::default());
    let ways = [("none", 1), ("system", 1), ("fork", 2), ("exec", 3), ("daemon", 2), ("cleared", 1), ("none", 1)];
    for (way, processes) in ways {
        let args = vec![way.into()];
        let stages = stages(&Program { args, ..built.clone() }, &host);
        let [alone, served] = stages.each_ref().map(|stage| {
            let run = stage.executor().run(&detection()).expect("a run");
            assert_eq!(
                (run.end, run.records.processes.len()),
                (End::Exit(0), processes),
                "{way}"
            );
            assert_eq!(run.records.uncontrolled.is_empty(), way != "cleared", "{way}");
            let records = &run.records;
            let seen = format!("{:?} {:?}", records.granules, records.schedule_hash());
            (run.stdout.text().into_owned(), records.helpers.len(), seen)
        });
        assert_eq!(alone, served, "{way}");
        assert_eq!(stages[1].served(), 1, "{way}");
    }
}

mod libc_signal {
    pub const SEGV: i32 = 11;
    pub const TERM: i32 = 15;
}
