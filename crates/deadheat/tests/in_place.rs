//! What users see of runs in place: they are the default, and a hunt is right where they are refused or differ.

use crate::programs::{Place, skip, text};
use std::process::Command;

/// Fails if the second thread has the lock first. The threads also take it `ROUNDS` times.
const ORDER: &str = r#"
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <sys/mman.h>
static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
static int first;
static void *work(void *id) {
    for (int round = 0; round < ROUNDS; round++) {
        pthread_mutex_lock(&m);
        if (!first) first = (long)id;
        pthread_mutex_unlock(&m);
    }
    return 0;
}
int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, work, (void *)1);
    pthread_create(&b, 0, work, (void *)2);
    pthread_join(a, 0);
    pthread_join(b, 0);
    assert(CHECK);
}
"#;

/// `refusing NUMBER INDEX VALUE COMMAND...` runs a command in which a system call fails if its argument at that index has that value.
const REFUSING: &str = r#"
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>
int main(int count, char **words) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, atoi(words[1]), 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args) + 8 * atoi(words[2])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, strtoul(words[3], 0, 0), 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) ||
           execvp(words[4], words + 4);
}
"#;

/// The exit status and the output of a command that counts how its runs are made.
fn counted(command: &mut Command) -> (i32, String) {
    let output = command.env("DEADHEAT_IN_PLACE", "count").output().unwrap();
    (output.status.code().unwrap(), text(&output))
}

fn count(printed: &str, way: &str) -> u64 {
    let counts = printed
        .lines()
        .filter_map(|line| line.strip_prefix(&format!("deadheat: runs {way}: ")));
    counts.map(|count| count.parse::<u64>().unwrap()).sum()
}

/// Whether this machine supports runs in place. The test is skipped otherwise.
pub(crate) fn is_supported(place: &Place) -> bool {
    let is_supported = place.run(&["doctor"]).1.contains("one process makes many runs");
    if !is_supported {
        skip("the system does not support runs in place");
    }
    is_supported
}

/// Demands that a command passes, and makes nine in ten runs in place.
pub(crate) fn assert_in_place(command: &mut Command) {
    let (status, printed) = counted(command);
    let (in_place, others) = (count(&printed, "in place"), count(&printed, "in another process"));
    assert!(status == 0 && in_place > 9 * others.max(1), "{printed}");
}

#[test]
fn a_hunt_finds_the_same_on_a_kernel_that_lacks_a_feature() {
    let place = Place::new("in-place-refused");
    place.build("order", &ORDER.replace("ROUNDS", "1").replace("CHECK", "first == 1"));
    place.write("refusing.c", REFUSING);
    let mut clang = Command::new("clang-22");
    clang.args(["refusing.c", "-o", "refusing"]).current_dir(place.join(""));
    assert!(clang.status().unwrap().success());
    let hunt = ["hunt", "--verbose", "--no-reuse", "--", "./order"];
    let last_line = |printed: &str| printed.lines().rfind(|line| line.contains("edge")).map(String::from);
    let (status, usual) = place.run(&hunt);
    assert!(status == 1 && last_line(&usual).is_some(), "{usual}");
    // These are `prctl(PR_SET_SYSCALL_USER_DISPATCH)` and `ioctl(PAGEMAP_SCAN)`.
    for (call, version) in [
        (["157", "0", "59"], "Linux 5.11"),
        (["16", "1", "0xc0606610"], "Linux 6.7"),
    ] {
        let run = |arguments: &[&str]| {
            let (tool, mut command) = (place.tool(&[]), Command::new(place.join("refusing")));
            command
                .args(call)
                .arg(tool.get_program())
                .args(arguments)
                .current_dir(place.join(""));
            counted(command.envs(tool.get_envs().filter_map(|(name, value)| Some((name, value?)))))
        };
        let (status, printed) = run(&hunt);
        assert_eq!((status, last_line(&printed)), (1, last_line(&usual)), "{printed}");
        let (_, doctor) = run(&["doctor"]);
        assert!(doctor.contains(version) || doctor.contains("Linux 5.11"), "{doctor}");
    }
}

#[test]
fn runs_are_in_place_unless_kernel_threads_are_asked_for() {
    let place = Place::new("in-place-default");
    place.build("order", &ORDER.replace("ROUNDS", "2").replace("CHECK", "first"));
    let hunt = ["hunt", "--no-reuse", "--", "./order"];
    let (status, printed) = counted(place.tool(&hunt).env("DEADHEAT_SWITCHING", "kernel"));
    assert!(status == 0 && count(&printed, "in place") == 0, "{printed}");
    if is_supported(&place) {
        assert_in_place(&mut place.tool(&hunt));
    }
}

#[test]
fn the_terminal_check_of_a_new_glibc_keeps_runs_in_place() {
    let place = Place::new("in-place-isatty");
    // Since glibc 2.42, `isatty` is the ioctl TCGETS2.
    let asks = "char terminal[44]; ioctl(1, 0x802c542a, terminal); pthread_t a, b;";
    let source = ORDER
        .replace("pthread_t a, b;", asks)
        .replace("ROUNDS", "2")
        .replace("CHECK", "first");
    place.build("order", &format!("int ioctl(int, unsigned long, ...);\n{source}"));
    if is_supported(&place) {
        assert_in_place(&mut place.tool(&["hunt", "--", "./order"]));
    }
}

#[test]
fn a_hunt_is_repeated_with_forks_if_a_run_in_place_differs() {
    let place = Place::new("in-place-differs");
    // Only a worker has this mapping. In place, the threads therefore skip their work, and the program always passes.
    let source = ORDER.replace("round < ROUNDS", "round < 1 && msync((void *)0x130060000000, 1, 1)");
    place.build("order", &source.replace("CHECK", "first != 2"));
    if is_supported(&place) {
        let (status, printed) = place.run(&["hunt", "--", "./order"]);
        assert!(status == 1 && printed.contains("the work is repeated"), "{printed}");
        assert!(printed.contains("a run of `./order` in place differed"), "{printed}");
    }
}

#[test]
fn a_difference_that_does_not_recur_in_place_is_shown_and_repeats_no_work() {
    let place = Place::new("in-place-disturbed");
    // The first run of each worker fails, and leaves a mark in an unused part of a mapping that is not restored.
    let disturbed = r#"
__attribute__((noinline, disable_sanitizer_instrumentation)) static int is_disturbed(void) {
    char *page = (char *)0x130060000000;
    return !msync(page, 1, 1) && !page[2048] && ++page[2048];
}
int main"#;
    let source = ORDER.replace("int main", disturbed).replace("ROUNDS", "2");
    place.build("order", &source.replace("assert(CHECK)", "return is_disturbed()"));
    if is_supported(&place) {
        let (status, printed) = counted(&mut place.tool(&["hunt", "-j", "1", "--", "./order"]));
        // A later worker's first run fails too, outside the sample. No fresh process repeats that, so it stays unproven.
        assert!(status == 3 && printed.contains("1 failure not proven"), "{printed}");
        assert!(!printed.contains("the work is repeated"), "{printed}");
        assert!(printed.contains("of the sampled runs in place differed"), "{printed}");
        assert!(count(&printed, "in place") > 10, "{printed}");
    }
}

#[test]
fn further_iterations_repeat_no_work_and_are_a_difference_when_checking_unless_more_is_printed() {
    let place = Place::new("in-place-iterations");
    let differs = |name: &str, output: &str| {
        let digits = format!(
            r#"for (volatile long id = msync((void *)0x130060000000, 1, 1) ? 99 : 100; id; id /= 10) {output}; pthread_t a, b;"#
        );
        let source = ORDER.replace("pthread_t a, b;", &digits).replace("CHECK", "first");
        place.build(name, &format!("int putchar(int);\n{}", source.replace("ROUNDS", "2")));
        let arguments = ["hunt", "--", &format!("./{name}")];
        let (status, printed) = place.run(&arguments);
        assert!(status == 0 && !printed.contains("differed"), "{printed}");
        let checked = place
            .tool(&arguments)
            .env("DEADHEAT_IN_PLACE", "check")
            .output()
            .unwrap();
        String::from_utf8_lossy(&[checked.stdout, checked.stderr].concat())
            .contains("differs from one in a fresh process")
    };
    if is_supported(&place) {
        assert!(differs("silent", ""));
        assert!(!differs("printing", "putchar('0' + id % 10)"));
    }
}

#[test]
fn a_race_at_another_address_repeats_no_work() {
    let place = Place::new("in-place-garbage");
    // The index stands for a value that the program has never written.
    let racing = "static volatile long slots[2]; slots[-msync((void *)0x130060000000, 1, 1)]++;";
    let source = ORDER.replace("    return 0;", &format!("{racing} return 0;"));
    place.build("order", &source.replace("CHECK", "first").replace("ROUNDS", "2"));
    let (status, printed) = place.run(&["hunt", "--", "./order"]);
    assert!(status == 1 && !printed.contains("the work is repeated"), "{printed}");
}

#[test]
fn a_program_that_lists_its_mappings_repeats_no_work() {
    let place = Place::new("in-place-maps");
    // Rust does this for a backtrace, and a worker has more mappings than a fresh process.
    let lists = r#"char line[512]; FILE *maps = fopen("/proc/self/maps", "r"); while (fgets(line, 512, maps)) {} assert(first)"#;
    let source = ORDER.replace("assert(CHECK)", lists).replace("ROUNDS", "2");
    place.build("order", &format!("#include <stdio.h>\n{source}"));
    let (status, printed) = place.run(&["hunt", "--", "./order"]);
    assert!(status == 0 && !printed.contains("differed"), "{printed}");
}

#[test]
fn the_value_that_a_racing_access_finds_is_no_difference() {
    let place = Place::new("in-place-values");
    // This stands for padding, which holds what the runtime has left on a stack.
    let racing = "static volatile int padding; padding = padding + msync((void *)0x130060000000, 1, 1);";
    let source = ORDER.replace("    return 0;", &format!("{racing} return 0;"));
    place.build("order", &source.replace("ROUNDS", "0").replace("CHECK", "1"));
    let mut command = place.tool(&["hunt", "--", "./order"]);
    let printed = text(&command.env("DEADHEAT_IN_PLACE", "check").output().unwrap());
    assert!(
        printed.contains("F1 bug (no failure seen)") && !printed.contains("differ"),
        "{printed}"
    );
}

#[test]
fn a_run_with_a_misuse_is_still_compared() {
    let place = Place::new("in-place-misuse");
    let source = ORDER.replace("round < ROUNDS", "round < 2 + msync((void *)0x130060000000, 1, 1)");
    let source = source.replace("pthread_join(b, 0);", "pthread_join(b, 0); pthread_mutex_unlock(&m);");
    place.build("order", &source.replace("CHECK", "first"));
    if is_supported(&place) {
        let (_, printed) = place.run(&["hunt", "--", "./order"]);
        assert!(printed.contains("the work is repeated"), "{printed}");
    }
}
