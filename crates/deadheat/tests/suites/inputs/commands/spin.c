// A lock in a library that deadheat does not compile.
static char is_held;

void spin_lock(void) {
    while (__atomic_test_and_set(&is_held, __ATOMIC_ACQUIRE)) {
    }
}

void spin_unlock(void) { __atomic_clear(&is_held, __ATOMIC_RELEASE); }
