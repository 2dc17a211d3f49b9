// A library that is built without deadheat and stripped. It synchronises by its own instructions only.
#include <limits.h>
#include <x86intrin.h>

static inline void futex(int *word, long operation, long value) {
    register long timeout __asm__("r10") = 0;
    long number = 202;
    __asm__ volatile("syscall" : "+a"(number) : "D"(word), "S"(operation), "d"(value), "r"(timeout) : "rcx", "r11", "memory");
}

__attribute__((noinline)) static void lock_slowly(int *word) {
    while (__atomic_exchange_n(word, -1, __ATOMIC_ACQUIRE)) futex(word, 128, -1);
}

void mutex_lock(int *word) {
    if (!__sync_bool_compare_and_swap(word, 0, 1)) lock_slowly(word);
}

void mutex_unlock(int *word) {
    if (__atomic_exchange_n(word, 0, __ATOMIC_RELEASE) < 0) futex(word, 129, 1);
}

// It polls without `pause`.
void spin_lock(int *word) {
    while (*(volatile int *)word || __atomic_exchange_n(word, 1, __ATOMIC_ACQUIRE)) {}
}

void spin_unlock(int *word) { __atomic_store_n(word, 0, __ATOMIC_RELEASE); }

int usleep(unsigned);
void sleepy_lock(int *word) {
    while (__atomic_exchange_n(word, 1, __ATOMIC_ACQUIRE)) usleep(0);
}

// These have no locked instruction.
void post(int *slot) { __atomic_store_n(slot, 1, __ATOMIC_RELEASE); }
int peek(int *slot) { return __atomic_load_n(slot, __ATOMIC_ACQUIRE); }
int take(int *slot) { return (*slot)--; }

void free(void *);
void release(void *block) { free(block); }
void release_counting(void *block, int *count) { free(block), ++*count; }
void reference(int *count) { __atomic_fetch_add(count, 1, __ATOMIC_RELAXED); }

unsigned long cycles(void) { return __rdtsc(); }

// Its result is wrong if a moved instruction loses its operand, a jump its target, or a hook a register or a flag.
static int counter;
static short narrow[4];
static long wide;
long mix(int step, long value, double factor) {
    char is_less;
    switch (step % 8) {
    case 0: value += __atomic_fetch_add(&counter, 3, __ATOMIC_RELAXED);
    case 1: value ^= __atomic_exchange_n(&narrow[step & 3], step, __ATOMIC_RELAXED);
    case 2: __atomic_fetch_or(&wide, 1L << step, __ATOMIC_RELAXED); break;
    case 3: value += __sync_val_compare_and_swap(&counter, 3, 7);
    case 4: __atomic_thread_fence(__ATOMIC_SEQ_CST); value *= 3; break;
    case 5: __asm__("cmp $40, %3; xchg %1, %2; setl %0" : "=&q"(is_less), "+r"(value), "+m"(wide) : "r"(step) : "cc"); value += is_less;
    case 6: _mm_pause(); value -= step; break;
    default: __atomic_fetch_sub(&counter, 1, __ATOMIC_RELAXED);
    }
    return (long)(value % INT_MAX * factor) + counter;
}
