/* What the rewritten C and C++ sources of the corpus call. The build includes this file before every other one.
 *
 * The environment variable MUTANT has the number of the one mutant that is active. Shared state is written only before
 * main, so it adds no conflict and no ordering between threads.
 *
 * The native build defines MUTANT_PROBES, and has two more modes. With MUTANT_LOG=FILE it appends the number of each
 * mutant whose site it reaches after starting a thread. With MUTANT_SLEEPS=1 it sleeps at random at the sites.
 */
#ifndef MUTANTS_H
#define MUTANTS_H
#include <pthread.h>
#include <stdlib.h>

#define MUTANT_SHARED __attribute__((weak))
#define MUTANT_INLINE static inline __attribute__((always_inline, unused))
#define MUTANT_MAX_HELD 16

MUTANT_SHARED int mutant_chosen;
MUTANT_SHARED __thread struct mutant_thread {
    pthread_mutex_t *held[MUTANT_MAX_HELD];
    int depth;
    /* The program believes that it holds this mutex and this read-write lock, and does not. */
    void *skipped, *skipped_shared;
    /* The mutants that apply to the thread's next lock operation. */
    int next_nolock, next_swap;
} mutant_self;

#ifdef MUTANT_PROBES
#include <fcntl.h>
#include <stdio.h>
#include <sys/single_threaded.h>
#include <time.h>
#include <unistd.h>

MUTANT_SHARED int mutant_probes, mutant_log, mutant_sleeps;
MUTANT_SHARED char mutant_logged[1 << 16];
MUTANT_SHARED __thread unsigned mutant_seed, mutant_sleep_count;

/* Sleeps once in `odds` calls, for 2 us to 4 ms. The odds grow with each sleep, so that a long test still ends. */
MUTANT_SHARED void mutant_sleep(unsigned odds) {
    struct timespec time;
    if (!mutant_sleeps || __libc_single_threaded) return;
    if (!mutant_seed) clock_gettime(CLOCK_MONOTONIC, &time), mutant_seed = (unsigned)time.tv_nsec | 1;
    if (rand_r(&mutant_seed) % (odds << (mutant_sleep_count / 4))) return;
    mutant_sleep_count++;
    time.tv_sec = 0, time.tv_nsec = 2000L << (rand_r(&mutant_seed) % 12);
    nanosleep(&time, 0);
}

MUTANT_SHARED void mutant_probe(int id) {
    mutant_sleep(16);
    if (mutant_log && !mutant_logged[id] && !__libc_single_threaded) mutant_logged[id] = 1, dprintf(mutant_log, "%d\n", id);
}

#define MUTANT(id) (mutant_probes ? mutant_probe(id) : (void)0, mutant_chosen == (id))
#define MUTANT_PAUSE() mutant_sleep(2)
#else
#define mutant_probes 0
#define MUTANT(id) (mutant_chosen == (id))
#define MUTANT_PAUSE() ((void)0)
#endif

MUTANT_SHARED __attribute__((constructor(101))) void mutant_start(void) {
    const char *chosen = getenv("MUTANT");
    mutant_chosen = chosen ? atoi(chosen) : 0;
#ifdef MUTANT_PROBES
    const char *log = getenv("MUTANT_LOG");
    if (log && !mutant_log) mutant_log = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    mutant_sleeps = getenv("MUTANT_SLEEPS") != 0;
    mutant_probes = mutant_log || mutant_sleeps;
#endif
}

/* Locks. A site names its mutants before the program's lock call, and the next lock operation applies them. So the call
 * may be a wrapper of any depth, or the constructor of a guard. */

#define MUTANT_NEXT(field, id, value) (mutant_chosen == (id) || mutant_probes ? (void)(mutant_self.field = (value)) : (void)0)

MUTANT_INLINE int mutant_take(int *next) {
    int id = *next;
    return id && (*next = 0, MUTANT(id));
}

MUTANT_INLINE int mutant_skips(void *lock, void **skipped) {
    if (!mutant_take(&mutant_self.next_nolock) || *skipped) return 0;
    *skipped = lock;
    MUTANT_PAUSE();
    return 1;
}

MUTANT_INLINE int mutant_was_skipped(void *lock, void **skipped) { return *skipped == lock && (*skipped = 0, 1); }

MUTANT_INLINE int mutant_hold(pthread_mutex_t *mutex) {
    int error = pthread_mutex_lock(mutex);
    if (!error && mutant_self.depth < MUTANT_MAX_HELD) mutant_self.held[mutant_self.depth++] = mutex;
    return error;
}

MUTANT_INLINE int mutant_lock(pthread_mutex_t *mutex) {
    if (!mutant_chosen && !mutant_probes) return pthread_mutex_lock(mutex);
    if (mutant_skips(mutex, &mutant_self.skipped)) return 0;
    pthread_mutex_t *outer = mutant_self.depth ? mutant_self.held[mutant_self.depth - 1] : 0;
    if (!outer || outer == mutex || !mutant_take(&mutant_self.next_swap)) return mutant_hold(mutex);
    pthread_mutex_unlock(outer);
    int error = mutant_hold(mutex);
    MUTANT_PAUSE();
    pthread_mutex_lock(outer);
    return error;
}

MUTANT_INLINE int mutant_unlock(pthread_mutex_t *mutex) {
    if (!mutant_chosen && !mutant_probes) return pthread_mutex_unlock(mutex);
    int at = mutant_self.depth;
    while (at && mutant_self.held[at - 1] != mutex) at--;
    if (!at && mutant_was_skipped(mutex, &mutant_self.skipped)) return 0;
    if (at)
        for (mutant_self.depth--; at <= mutant_self.depth; at++) mutant_self.held[at - 1] = mutant_self.held[at];
    return pthread_mutex_unlock(mutex);
}

MUTANT_INLINE int mutant_read_lock(pthread_rwlock_t *lock) {
    return mutant_skips(lock, &mutant_self.skipped_shared) ? 0 : pthread_rwlock_rdlock(lock);
}

MUTANT_INLINE int mutant_write_lock(pthread_rwlock_t *lock) {
    return mutant_skips(lock, &mutant_self.skipped_shared) ? 0 : pthread_rwlock_wrlock(lock);
}

MUTANT_INLINE int mutant_shared_unlock(pthread_rwlock_t *lock) {
    return mutant_was_skipped(lock, &mutant_self.skipped_shared) ? 0 : pthread_rwlock_unlock(lock);
}

/* Whether the thread holds a mutex, and this mutant is active. */
#define MUTANT_IN_SECTION(id) ((mutant_chosen == (id) || mutant_probes) && mutant_self.depth && MUTANT(id))

/* Unlocks the innermost mutex and locks it again. */
MUTANT_INLINE void mutant_reopen(int id) {
    if (!MUTANT_IN_SECTION(id)) return;
    pthread_mutex_unlock(mutant_self.held[mutant_self.depth - 1]);
    MUTANT_PAUSE();
    pthread_mutex_lock(mutant_self.held[mutant_self.depth - 1]);
}

MUTANT_INLINE int mutant_split(int id, int condition) { return mutant_reopen(id), condition; }

/* Unlocks the innermost mutex before its guard does. */
MUTANT_INLINE void mutant_unlock_early(int id) {
    if (!MUTANT_IN_SECTION(id) || mutant_self.skipped) return;
    mutant_self.skipped = mutant_self.held[--mutant_self.depth];
    pthread_mutex_unlock((pthread_mutex_t *)mutant_self.skipped);
    MUTANT_PAUSE();
}

/* A wait needs its mutex, so one that was skipped is locked now. The rewriter puts this before waits on condition variables. */
MUTANT_INLINE void mutant_before_wait(int id) {
    if (mutant_chosen && mutant_self.skipped) mutant_hold((pthread_mutex_t *)mutant_self.skipped), mutant_self.skipped = 0;
    mutant_reopen(id);
}

#define pthread_mutex_lock mutant_lock
#define pthread_mutex_unlock mutant_unlock
#define pthread_rwlock_rdlock mutant_read_lock
#define pthread_rwlock_wrlock mutant_write_lock
#define pthread_rwlock_unlock mutant_shared_unlock

/* Read-modify-write operations in two halves. Both are sequentially consistent, so only the atomicity is lost.
 * `family` is MEMBER for std::atomic, C11 for <stdatomic.h>, or GNU for the __atomic builtins. */

#define MUTANT_LOAD_MEMBER(atomic) (atomic)->load()
#define MUTANT_STORE_MEMBER(atomic, value) (atomic)->store(value)
#define MUTANT_LOAD_C11(atomic) __c11_atomic_load(atomic, __ATOMIC_SEQ_CST)
#define MUTANT_STORE_C11(atomic, value) __c11_atomic_store(atomic, value, __ATOMIC_SEQ_CST)
#define MUTANT_LOAD_GNU(atomic) __atomic_load_n(atomic, __ATOMIC_SEQ_CST)
#define MUTANT_STORE_GNU(atomic, value) __atomic_store_n(atomic, value, __ATOMIC_SEQ_CST)

#define MUTANT_UPDATE(family, atomic, next) ({ \
    __auto_type mutant_atomic = atomic; \
    __auto_type mutant_old = MUTANT_LOAD_##family(mutant_atomic); \
    MUTANT_PAUSE(); \
    MUTANT_STORE_##family(mutant_atomic, next); \
    mutant_old; })

#define MUTANT_COMPARE(family, atomic, expected, next) ({ \
    __auto_type mutant_atomic = atomic; \
    __auto_type mutant_expected = expected; \
    __auto_type mutant_old = MUTANT_LOAD_##family(mutant_atomic); \
    MUTANT_PAUSE(); \
    mutant_old == *mutant_expected ? (MUTANT_STORE_##family(mutant_atomic, next), 1) : (*mutant_expected = mutant_old, 0); }) != 0

#ifdef __cplusplus
/* The predicates of std::condition_variable's waits. */

template <class Predicate> MUTANT_INLINE auto mutant_gap_after(int id, Predicate holds) {
    return [=]() mutable -> bool { return holds() || (mutant_before_wait(id), false); };
}

template <class Predicate> MUTANT_INLINE auto mutant_tested_once(int id, Predicate holds) {
    return [=, tests = 0]() mutable -> bool { return (tests++ && MUTANT(id)) || holds(); };
}
#endif
#endif
