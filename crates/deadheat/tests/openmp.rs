//! OpenMP needs no environment variables: what its constructs order is ordered, and the rest is proven to race.

mod programs;

use programs::{Place, text};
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
    assert!(told.contains("\n1 real") && !told.contains("uninstrumented"), "{told}");
    assert!(!told.contains("by delaying threads"), "the library's own locks: {told}");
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
    assert_eq!(status, 0, "{told}");
}
