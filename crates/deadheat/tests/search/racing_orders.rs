//! Random schedules go on while the racing accesses come in new orders, although the synchronisation is always the same.

use super::report;
use crate::programs::Place;

/// About one random schedule in a hundred has the order that fails.
const SOURCE: &str = r#"
#include <assert.h>
#include <pthread.h>
static volatile unsigned number;
static void *append(void *digit) {
    for (int round = 0; round < 2; round++) number = number * 10 + (unsigned long)digit;
    return 0;
}
int main(void) {
    pthread_t threads[3];
    for (unsigned long i = 0; i < 3; i++) pthread_create(&threads[i], 0, append, (void *)(i + 1));
    for (int i = 0; i < 3; i++) pthread_join(threads[i], 0);
    assert(number != 123123);
}
"#;

#[test]
fn a_rare_order_of_racing_accesses_is_found_with_most_seeds() {
    let place = Place::new("search-racing-orders");
    let program = place.build("digits", SOURCE);
    let fails = |seed: &u32| {
        let (store, seed) = (format!("--store=store-{seed}"), format!("--seed={}", seed * 1000));
        let options = ["hunt", "--budget=10m", &store, &seed, "--", program.to_str().unwrap()];
        let report = report(&place, &options).unwrap();
        let findings = report["findings"].as_array().unwrap();
        findings.iter().any(|finding| finding["verdict"] == "harmful")
    };
    let found = (1..=10).filter(fails).count();
    assert!(found > 5, "{found} of 10 seeds");
}
