//! Generated tests that use a release's copy of `deadheat-api` still find their bugs.

use super::suite::unpacked;
use crate::programs::Place;

/// The folders `include` and `deadheat-api`.
const COPIES: &str = "api.tar.zst";

fn assert_finds_the_lost_update(place: &Place) {
    let (status, report) = place.run(&["test", "./generated", "--fail-fast"]);
    assert!(status == 1 && report.contains("increment() | increment()"), "{report}");
}

#[test]
fn a_released_copy_of_the_headers_works() {
    for (_, place) in unpacked(COPIES) {
        let source = include_str!("releases/generated.cpp");
        place.build_with("c++", "generated.cpp", source, &["-std=c++17", "-Iinclude"]);
        assert_finds_the_lost_update(&place);
    }
}

#[test]
fn a_released_copy_of_the_crate_works() {
    for (_, place) in unpacked(COPIES) {
        place.write("generated.rs", include_str!("releases/generated.rs"));
        for arguments in [
            "--crate-type=lib --crate-name=deadheat_api deadheat-api/src/lib.rs",
            "--test --extern=deadheat_api=libdeadheat_api.rlib generated.rs",
        ] {
            let words = ["rustc", "--edition=2021"].into_iter().chain(arguments.split(' '));
            let (status, output) = place.run(&words.collect::<Vec<_>>());
            assert_eq!(status, 0, "{output}");
        }
        assert_finds_the_lost_update(&place);
    }
}
