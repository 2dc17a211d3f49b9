use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::*};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, Scope, ScopedJoinHandle, Thread};
use std::time::{Duration, Instant};

const TIME_LIMIT: Duration = Duration::from_secs(10);
const MAX_ROUNDS: u64 = 10_000_000;
/// A blocked round keeps its threads, so their number is limited.
const MAX_BLOCKED_ROUNDS: usize = 1000;
/// Once rounds have blocked, the next round starts beside one that has made no progress for this long.
const TICK: Duration = Duration::from_micros(if cfg!(miri) { 1_000_000 } else { 500 });
/// A call counts as blocked after this time.
const PATIENCE: Duration = Duration::from_secs(if cfg!(miri) { 30 } else { 1 });

#[derive(Default)]
struct Search {
    rounds: AtomicU64,
    /// The newest round. The thread of an older one starts no further round.
    current: Mutex<Option<Arc<Round>>>,
    is_over: AtomicBool,
    failure: OnceLock<String>,
}

#[derive(Default)]
struct Call {
    has_begun: AtomicBool,
    result: OnceLock<String>,
}

/// One execution of the scenario.
pub struct Round {
    search: Arc<Search>,
    number: u64,
    main: Thread,
    calls: [Call; CALLS],
    arrived: AtomicUsize,
    is_out_of_order: AtomicBool,
    is_abandoned: AtomicBool,
}

/// Repeats the scenario until it fails or a limit is reached.
pub fn repeat(scenario: fn(&Round)) {
    let (search, start) = (Arc::new(Search::default()), Instant::now());
    let mut runner = start_rounds(&search, scenario);
    let mut seen = (0, 0, start);
    // The rounds that were set aside, each with its progress and the time of its last step.
    let mut slow: Vec<(Arc<Round>, usize, Instant)> = Vec::new();
    let mut blocked: Vec<Arc<Round>> = Vec::new();
    let mut has_blocked = false;
    loop {
        thread::sleep(TICK);
        slow.retain_mut(|(round, progress, since)| {
            if Arc::strong_count(round) == 1 {
                return false;
            }
            if round.progress() != *progress {
                (*progress, *since) = (round.progress(), Instant::now());
            }
            let waited = since.elapsed();
            let is_wrong = waited > PATIENCE && round.is_wrong();
            if is_wrong && RESTARTED.is_none() && round.has_pending_call() {
                round.fail("a call stays blocked");
            }
            // The round's own thread needs time to start a blocked call afresh.
            if waited <= PATIENCE * if is_wrong { 5 } else { 1 } {
                return true;
            }
            round.is_abandoned.store(true, Relaxed);
            blocked.push(round.clone());
            has_blocked = true;
            false
        });
        blocked.retain(|round| Arc::strong_count(round) > 1);
        if start.elapsed() > TIME_LIMIT {
            search.is_over.store(true, Relaxed);
        }
        let has_ended = runner.as_ref().map_or(true, |runner| runner.is_finished());
        if let Some(failure) = search.failure.get() {
            search.is_over.store(true, Relaxed);
            panic!("{}", failure);
        }
        // Results may depend on the ids of threads, so the first thread is kept unless rounds do block.
        let is_hasty = has_blocked || !slow.is_empty();
        let mut current = search.current.lock().unwrap();
        if let Some(round) = current.clone() {
            if (round.number, round.progress()) != (seen.0, seen.1) {
                seen = (round.number, round.progress(), Instant::now());
            } else if is_hasty && round.has_pending_call() || seen.2.elapsed() > PATIENCE / 2 {
                slow.push((round, seen.1, Instant::now()));
                (*current, runner) = (None, None);
            }
        } else if has_ended && slow.is_empty() && search.is_over.load(Relaxed) {
            break;
        }
        drop(current);
        if runner.is_none() && slow.len() + blocked.len() < MAX_BLOCKED_ROUNDS {
            runner = start_rounds(&search, scenario);
        }
    }
    if let Some(failure) = search.failure.get() {
        panic!("{}", failure);
    }
    println!("No failure in {} rounds.", search.rounds.load(Relaxed));
}

/// Starts a thread that makes rounds until the search is over or one of them is set aside.
fn start_rounds(search: &Arc<Search>, scenario: fn(&Round)) -> Option<thread::JoinHandle<()>> {
    let search = Some(search.clone()).filter(|search| !search.is_over.load(Relaxed))?;
    Some(thread::spawn(move || {
        let mut current = search.current.lock().unwrap();
        while !search.is_over.load(Relaxed) {
            let round = Arc::new(Round {
                search: search.clone(),
                number: search.rounds.fetch_add(1, Relaxed) + 1,
                main: thread::current(),
                calls: std::array::from_fn(|_| Call::default()),
                arrived: AtomicUsize::new(0),
                is_out_of_order: AtomicBool::new(false),
                is_abandoned: AtomicBool::new(false),
            });
            search.is_over.fetch_or(round.number >= MAX_ROUNDS, Relaxed);
            *current = Some(round.clone());
            drop(current);
            if catch_unwind(AssertUnwindSafe(|| scenario(&round))).is_err() {
                round.fail("the scenario panicked");
            } else if round.is_wrong() && !round.has_pending_call() {
                round.fail("no serial order of the calls gives these results");
            }
            current = search.current.lock().unwrap();
            if current.as_ref().map(|newest| newest.number) != Some(round.number) {
                return;
            }
            *current = None;
        }
    }))
}

/// A pseudo-random number (SplitMix64).
fn random(seed: u64) -> u64 {
    let x = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

impl Round {
    /// Starts a thread, which waits for the others before it runs `calls`.
    pub fn spawn<'s, T: Send + 's>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        calls: impl FnOnce() -> T + Send + 's,
    ) -> ScopedJoinHandle<'s, T> {
        scope.spawn(move || {
            self.arrived.fetch_add(1, Relaxed);
            let mut spins = 0_u64;
            while self.arrived.load(Relaxed) < THREADS {
                spins += 1;
                if spins % 8192 == 0 || cfg!(miri) {
                    thread::yield_now();
                }
            }
            catch_unwind(AssertUnwindSafe(calls)).unwrap_or_else(|panic| {
                self.fail("a thread panicked");
                resume_unwind(panic)
            })
        })
    }

    /// Makes a call, and records its result as `Debug` prints it.
    pub fn call<R: Debug>(&self, index: usize, call: impl FnOnce() -> R) {
        self.begin(index);
        let result = format!("{:?}", call());
        self.end(index, result);
    }

    /// Fails the test. Calls in an abandoned round no longer count.
    pub fn fail(&self, reason: &str) {
        if !self.is_abandoned.load(Relaxed) {
            let calls = (0..CALLS).map(|index| format!("\n  {} -> {}", NAMES[index], self.outcome(index)));
            let text = format!("Round {} failed: {}{}", self.number, reason, calls.collect::<String>());
            let _ = self.search.failure.set(text);
        }
    }

    /// Waits for a random time, on a scale that changes with each round.
    fn begin(&self, index: usize) {
        let scale = if cfg!(miri) { 1 } else { 4 << (random(self.number) % 12) };
        let choice = random(self.number << 16 | index as u64);
        // Threads that share a core overlap only if one of them gives it up.
        if choice >> 60 == 0 && self.arrived.load(Relaxed) == THREADS {
            thread::sleep(Duration::from_micros(choice >> 54));
        }
        for spin in 0..(choice >> 8) % scale * (choice & 1) {
            std::hint::black_box(spin);
        }
        for &(earlier, later) in ORDER {
            if later == index && self.calls[earlier].result.get().is_none() {
                self.is_out_of_order.store(true, Relaxed);
            }
        }
        self.calls[index].has_begun.store(true, Relaxed);
    }

    fn end(&self, index: usize, result: String) {
        let _ = self.calls[index].result.set(result);
        if RESTARTED == Some(index) {
            self.main.unpark();
        }
    }

    fn outcome(&self, index: usize) -> &str {
        match self.calls[index].result.get() {
            Some(result) => result,
            None if self.calls[index].has_begun.load(Relaxed) => "(has not returned)",
            None => "(not reached)",
        }
    }

    fn progress(&self) -> usize {
        let steps = |call: &Call| call.has_begun.load(Relaxed) as usize + call.result.get().is_some() as usize;
        self.calls.iter().map(steps).sum()
    }

    fn has_pending_call(&self) -> bool {
        (0..CALLS).any(|index| self.outcome(index) == "(has not returned)")
    }

    fn is_wrong(&self) -> bool {
        WRONG.is_some_and(|wrong| (0..CALLS).all(|index| self.outcome(index) == wrong[index]))
            && !self.is_out_of_order.load(Relaxed)
    }
}
