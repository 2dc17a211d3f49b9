//! Misuse of locks that only annotations describe.

use super::{copy_of, run, shell};

#[test]
fn each_misuse_has_its_kind_and_correct_use_has_none() {
    let place = copy_of(".", "annotated");
    shell(&place, "$CC -fsanitize=thread -O1 annotated.c -o annotated");
    let misuses = |options, argument| run(&place, "hunt", options, &["./annotated", argument]).proven("/misuse/kind");
    for (argument, expected) in [
        ("correct", ""),
        ("double-lock", "lock-held"),
        ("read-lock", "lock-held"),
        ("unlocked", "unlock-unlocked"),
        ("by-another", "unlock-by-another"),
        ("read-unlock", "unlock-wrong-mode"),
        ("write-unlock", "unlock-wrong-mode"),
        ("destroy", "destroy-held"),
        ("context", "held-in-wrong-context"),
    ] {
        assert_eq!(misuses("", argument), expected, "{argument}");
    }
    place.write("rules", "mutex:__tsan_mutex_pre_unlock\n");
    assert_eq!(misuses("suppressions=rules", "unlocked"), "");
    assert_eq!(misuses("report_destroy_locked=0", "destroy"), "");
    assert_eq!(misuses("report_destroy_locked=0", "unlocked"), "unlock-unlocked");
}
