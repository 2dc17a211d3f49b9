//@ expect: misuse
// Each wrong call of mtx_destroy, cnd_destroy or thrd_detach is a finding at its own line.
#include <threads.h>

mtx_t first, second;
cnd_t changed;

static int waits(void *argument) {
    (void)argument;
    for (;;)
        thrd_sleep(&(struct timespec){.tv_sec = 3600}, 0);
}

int main(void) {
    mtx_init(&first, mtx_plain);
    mtx_init(&second, mtx_plain);
    mtx_lock(&first); // RACE!(first)
    mtx_destroy(&first); // RACE!(first)
    mtx_unlock(&first);
    mtx_lock(&second); // RACE!(second)
    mtx_destroy(&second); // RACE!(second)
    mtx_unlock(&second);

    cnd_init(&changed);
    cnd_destroy(&changed);
    cnd_destroy(&changed); // RACE!(condition)

    thrd_t thread;
    thrd_create(&thread, waits, 0);
    thrd_detach(thread);
    thrd_detach(thread); // RACE!(thread)
    return 0;
}
