//! A costly test gets eight schedules although its share pays for fewer, and the suite says how long it should take.

use super::report;
use crate::programs::Place;

/// Two workers compute for long between their visits to a lock.
const COMPUTING: &str = r#"
#include <pthread.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
unsigned long total, tables[3][256];
static void *worker(void *number) {
    unsigned long state = 1, *table = tables[(long)number];
    for (int block = 0; block < 200; block++) {
        for (unsigned round = 0; round < 20000 + (state & 1); round++) state += table[state & 255]++ + round;
        pthread_mutex_lock(&lock);
        total += state;
        pthread_mutex_unlock(&lock);
    }
    return 0;
}
int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, worker, (void *)1);
    pthread_create(&b, 0, worker, (void *)2);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
"#;

/// A producer hands large buffers to a consumer through two semaphores.
const ALLOCATING: &str = r#"
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
static sem_t full, empty;
static void *volatile slot;
static void *consumer(void *unused) {
    for (int item = 0; item < 6; item++) {
        sem_wait(&full);
        free(slot);
        sem_post(&empty);
    }
    return unused;
}
int main(void) {
    pthread_t thread;
    sem_init(&full, 0, 0);
    sem_init(&empty, 0, 1);
    pthread_create(&thread, 0, consumer, 0);
    for (int item = 0; item < 6; item++) {
        sem_wait(&empty);
        slot = malloc(64 << 20);
        sem_post(&full);
    }
    pthread_join(thread, 0);
}
"#;

fn suite(name: &str, source: &str, tests: usize) -> Place {
    let place = Place::new(name);
    let program = place.build("program", source);
    let tests = (0..tests).map(|number| format!("add_test(t{number} {} {number})\n", program.display()));
    place.write("CTestTestfile.cmake", &tests.collect::<String>());
    place
}

#[test]
fn tests_whose_shares_pay_for_a_few_runs_get_eight_schedules() {
    for (name, source) in [("least-computing", COMPUTING), ("least-allocating", ALLOCATING)] {
        let report = report(&suite(name, source, 6), &["test", "."]).unwrap();
        for test in report["tests"].as_array().unwrap() {
            assert_eq!(test["status"], "checked", "{name}");
            assert!(test["schedules"].as_u64().unwrap() >= 8, "{name}: {test}");
        }
        assert!(report["stats"]["search"]["tests_with_few_schedules"].is_null());
        assert!(report["stats"]["expected_seconds"].as_f64().unwrap() > 0.0);
    }
}
