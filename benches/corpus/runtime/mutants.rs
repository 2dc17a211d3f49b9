//! What the rewritten Rust sources of the corpus call. `mutants.h` describes the environment variables.
//!
//! Shared state is written only before `main`, so it adds no conflict and no ordering between threads.

pub use std::sync::atomic::Ordering;

static mut CHOSEN: u32 = 0;

#[used]
#[unsafe(link_section = ".init_array")]
static START: extern "C" fn() = start;

extern "C" fn start() {
    let chosen = std::env::var("MUTANT").ok().and_then(|number| number.parse().ok());
    // SAFETY: No other thread exists yet.
    unsafe { CHOSEN = chosen.unwrap_or(0) };
    #[cfg(feature = "probes")]
    probes::start();
}

/// Whether this mutant is active.
#[inline(always)]
pub fn on(id: u32) -> bool {
    #[cfg(feature = "probes")]
    probes::probe(id);
    // SAFETY: The variable does not change after `start`.
    unsafe { CHOSEN == id }
}

/// The memory order of an operation that this mutant weakens.
#[inline(always)]
pub fn order(id: u32, usual: Ordering) -> Ordering {
    if on(id) { Ordering::Relaxed } else { usual }
}

/// Marks the window that a mutant opens. The search with random sleeps prefers it.
#[inline(always)]
pub fn pause() {
    #[cfg(feature = "probes")]
    probes::sleep(2);
}

#[cfg(feature = "probes")]
mod probes {
    use std::cell::Cell;
    use std::fs::File;
    use std::hash::{BuildHasher, RandomState};
    use std::io::Write;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    use std::time::Duration;

    static mut PROBES: bool = false;
    static LOG: OnceLock<File> = OnceLock::new();
    static LOGGED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];

    thread_local! {
        static SLEEP_COUNT: Cell<u32> = const { Cell::new(0) };
        static SEED: Cell<u64> = Cell::new(RandomState::new().hash_one(0));
    }

    pub fn start() {
        if let Some(path) = std::env::var_os("MUTANT_LOG") {
            LOG.get_or_init(|| {
                File::options()
                    .create(true)
                    .append(true)
                    .open(path)
                    .expect("the log can be opened")
            });
        }
        // SAFETY: No other thread exists yet.
        unsafe { PROBES = LOG.get().is_some() || std::env::var_os("MUTANT_SLEEPS").is_some() };
    }

    #[inline(always)]
    fn is_enabled() -> bool {
        // SAFETY: The variable does not change after `start`.
        unsafe { PROBES }
    }

    #[inline(always)]
    pub fn probe(id: u32) {
        if is_enabled() {
            match LOG.get() {
                Some(mut log) if !LOGGED[id as usize].swap(true, Relaxed) => {
                    log.write_all(format!("{id}\n").as_bytes())
                        .expect("the log can be written");
                }
                _ => sleep(16),
            }
        }
    }

    fn random() -> u64 {
        SEED.set(SEED.get().wrapping_mul(6364136223846793005).wrapping_add(1));
        SEED.get() >> 33
    }

    /// Sleeps once in `odds` calls, for 2 µs to 4 ms. The odds grow with each sleep, so that a long test still ends.
    pub fn sleep(odds: u64) {
        if is_enabled() && random().is_multiple_of(odds << (SLEEP_COUNT.get() / 4)) {
            SLEEP_COUNT.set(SLEEP_COUNT.get() + 1);
            std::thread::sleep(Duration::from_micros(2 << (random() % 12)));
        }
    }
}
