//! OpenMP needs no environment variables: what its constructs order is ordered, and the rest is proven to race.

use crate::programs::{Place, text};
use std::process::Command;

const PROGRAM: &str = "#include <omp.h>\n\
    int sum, counted, lost, after, produced, consumed, locked;\n\
    int main(void) {\n omp_lock_t lock; omp_init_lock(&lock);\n\
    #pragma omp parallel for reduction(+ : sum)\n for (int i = 0; i < 4; i++) sum += i;\n\
    #pragma omp parallel\n {\n\
    #pragma omp critical\n counted++;\n lost++;\n\
    omp_set_lock(&lock); locked++; omp_unset_lock(&lock);\n\
    #pragma omp barrier\n\
    #pragma omp single\n {\n after = counted;\n\
    #pragma omp task depend(out : produced)\n produced = 1;\n\
    #pragma omp task depend(in : produced)\n consumed = produced;\n\
    #pragma omp taskwait\n consumed++;\n }\n }\n\
    return sum + consumed != 8 || after != locked;\n}\n";

#[test]
fn what_regions_order_is_not_suspected() {
    let place = Place::new("openmp");
    place.build_with("cc", "regions.c", PROGRAM, &["-O1", "-fopenmp"]);
    let plain = Command::new(place.join("regions")).output().expect("the program runs");
    assert!(plain.status.success() && text(&plain).is_empty(), "{}", text(&plain));
    let (status, told) = place.run(&["hunt", "--verbose", "--", "./regions"]);
    assert!(status == 1 && told.contains("on global `lost`"), "{told}");
    assert!(told.contains("\n1 bug") && !told.contains("uninstrumented"), "{told}");
    assert!(!told.contains("by delaying threads"), "the library's own locks: {told}");
}

/// Each variable races only if the work goes to more than one thread.
const SHARED_WORK: &str = "int dynamic, guided, singles, reduced, own[50];\n\
    int main(void) {\n\
    #pragma omp parallel\n {\n\
    #pragma omp for schedule(dynamic)\n for (int i = 0; i < 50; i++) dynamic = i;\n\
    #pragma omp for schedule(guided)\n for (int i = 0; i < 50; i++) guided = i;\n\
    #pragma omp for schedule(dynamic) reduction(+ : reduced)\n for (int i = 0; i < 50; i++) reduced += own[i] = i;\n\
    #pragma omp single nowait\n singles = 1;\n\
    #pragma omp single nowait\n singles = 2;\n }\n}\n";

#[test]
fn work_that_the_first_thread_could_take_alone_is_spread() {
    let place = Place::new("openmp-shared-work");
    place.build_with("cc", "shared.c", SHARED_WORK, &["-O1", "-fopenmp"]);
    let (status, text) = place.run(&["hunt", "--effort", "quick", "--", "./shared"]);
    for variable in ["dynamic", "guided", "singles"] {
        assert!(text.contains(&format!("bug (no failure seen): data race on global `{variable}`")), "{text}");
    }
    assert!(status == 1 && text.contains("\n3 bugs"), "{text}");
}

/// Crashes if `libomp`'s registration file of this process exists, which a run that is stopped would leave behind.
const REGISTERED: &str = "#include <stdio.h>\n#include <unistd.h>\n\
    int main(void) {\n\
    #pragma omp parallel\n {}\n\
    char path[99];\n sprintf(path, \"/dev/shm/__KMP_REGISTERED_LIB_%d_%d\", getpid(), getuid());\n\
    if (access(path, F_OK) == 0) __builtin_trap();\n}\n";

#[test]
fn a_run_leaves_no_registration_file() {
    let place = Place::new("openmp-registration");
    place.build_with("cc", "registered.c", REGISTERED, &["-O1", "-fopenmp"]);
    let (status, told) = place.run(&["hunt", "--", "./registered"]);
    // The native run has the file, so it alone fails.
    assert!(status == 3 && told.contains("the native run failed"), "{told}");
    assert!(told.contains("no bug found") && !told.contains("a run failed") && !told.contains("default schedule"), "{told}");
}

#[test]
fn threads_of_libgomp_meet_at_the_one_element_that_their_chunks_share() {
    let place = Place::new("openmp-boundary");
    let source = "int cells[3000];\nint main(void) {\n\
        #pragma omp parallel for\n for (int i = 1; i < 3000; i++) cells[i] += cells[i - 1] + 1;\n}\n";
    place.build_with("cc", "boundary.c", source, &["--frontend=gcc", "-O1", "-fopenmp"]);
    let (status, told) = place.run(&["hunt", "--budget", "10m", "--fail-fast", "--", "./boundary"]);
    assert!(status == 1 && told.contains("data race on global `cells["), "{told}");
}

#[test]
fn libgomp_orders_the_same_without_a_tool_interface() {
    let place = Place::new("openmp-gnu");
    place.build_with("cc", "regions.c", PROGRAM, &["--frontend=gcc", "-O1", "-fopenmp"]);
    let (status, told) = place.run(&["hunt", "--effort=normal", "--budget=10m", "--", "./regions"]);
    assert!(status == 1 && told.contains("on global `lost`"), "{told}");
    assert!(told.contains("\n1 bug") && !told.contains("not checked: "), "{told}");
}
