//! Concurrency coverage, as LCOV and on the page.

use crate::programs::Place;

const SHELVES: &str = include_str!("subjects/shelves.c");

#[test]
fn lines_and_locks_are_covered_only_beside_another_thread() {
    let place = Place::new("concurrency-coverage");
    place.build("shelves", SHELVES);
    let mut test = place.tool(&[
        "test",
        "./shelves",
        "--concurrency-lcov",
        "c.info",
        "--format",
        "html",
        "-o",
        "r.html",
    ]);
    assert!(
        test.env("SOURCE_DATE_EPOCH", "86400")
            .env("GITHUB_SHA", "c0ffee")
            .output()
            .unwrap()
            .status
            .success()
    );
    let [lcov, page] = ["c.info", "r.html"].map(|name| std::fs::read_to_string(place.join(name)).unwrap());
    for (line, source) in (1..).zip(SHELVES.lines()) {
        let expected = match source.split("// ").nth(1) {
            Some("CONTENDED") => format!("\nBRDA:{line},0,0,1\n"),
            Some("UNCONTENDED") => format!("\nBRDA:{line},0,0,0\n"),
            Some("CONCURRENT") => format!("\nDA:{line},1\n"),
            Some("SERIAL") => format!("\nDA:{line},0\n"),
            _ => continue,
        };
        assert!(lcov.contains(&expected), "{source}: {lcov}");
    }
    for part in [
        "2 of 5 locks and atomics were contended",
        "line 25, never contended",
        "What was tried",
        "c0ffee",
        "1970-01-02T00:00:00Z",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
}
