//@ expect: misuse
// Each thread ends while it holds a C11 mutex. The findings name the program's calls, whichever function has locked it.
#include <threads.h>

mtx_t first, second, third;

static int locks(void *arg) {
    mtx_lock(&first); // RACE!(a)
    return arg != 0;
}

static int tries(void *arg) {
    mtx_trylock(&second); // RACE!(b)
    return arg != 0;
}

static int waits(void *arg) {
    struct timespec until;
    timespec_get(&until, TIME_UTC);
    until.tv_sec += 60;
    mtx_timedlock(&third, &until); // RACE!(c)
    return arg != 0;
}

int main(void) {
    mtx_init(&first, mtx_plain);
    mtx_init(&second, mtx_plain);
    mtx_init(&third, mtx_timed);
    thrd_start_t starts[] = {locks, tries, waits};
    for (int i = 0; i < 3; i++) {
        thrd_t thread;
        thrd_create(&thread, starts[i], 0);
        thrd_join(thread, 0);
    }
    return 0;
}
