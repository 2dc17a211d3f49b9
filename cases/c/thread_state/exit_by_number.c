//@ expect: real
// Both threads end by the system call. The kernel clears a word that the first has named, and wakes the other.
#include <linux/futex.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

atomic_int lives = 1;
int shared;

static void *leave(void *arg) {
    syscall(SYS_set_tid_address, &lives);
    shared = 1; // RACE!(a)
    syscall(SYS_exit, 0);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, leave, 0);
    pthread_detach(t);
    shared = 2; // RACE!(a)
    while (lives)
        syscall(SYS_futex, &lives, FUTEX_WAIT, 1, 0);
    syscall(SYS_exit, 0);
}
