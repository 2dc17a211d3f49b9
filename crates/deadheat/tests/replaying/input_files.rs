//! Which files are part of an input, and the limits on lists of inputs.

use super::expect;
use crate::programs::Place;

const COPIER: &str = r#"
#include <pthread.h>
#include <stdio.h>
int total;
static void *work(void *unused) { total++; return 0; }
int main(int count, char **words) {
    fputc(fgetc(fopen(words[1], "r")), fopen(words[2], "w"));
    pthread_t other;
    pthread_create(&other, 0, work, 0);
    work(0);
    pthread_join(other, 0);
}
"#;

#[test]
fn a_file_that_is_only_written_is_not_part_of_the_input() {
    let place = Place::new("output-file");
    place.build("copier", COPIER);
    place.write("in", "a");
    place.write("out", "from an earlier run");
    expect(
        &place,
        1,
        "hunt --fail-fast --format json -o report.json -- ./copier in out",
    );
    let report: serde_json::Value = serde_json::from_slice(&std::fs::read(place.join("report.json")).unwrap()).unwrap();
    let by_token = format!(
        "replay {} -- ./copier in out",
        report["findings"][0]["replay"].as_str().unwrap()
    );

    place.write("out", "from a later run");
    expect(&place, 0, &by_token);
    assert!(!expect(&place, 1, "report").contains("has changed"));

    place.write("in", "b");
    assert!(expect(&place, 3, &by_token).contains("other contents of a file"));
    assert!(expect(&place, 1, "report").contains("has changed"));
}

#[test]
fn oversized_lists_are_refused_with_the_limit() {
    let place = Place::new("oversized");
    place.write("many", &"/bin/true\n".repeat(1_000_000));
    assert!(expect(&place, 2, "table many").contains("many:10001: more than 10000 inputs"));
    assert!(expect(&place, 2, "table /dev/zero").contains("larger than the limit of 16 MiB"));
}
