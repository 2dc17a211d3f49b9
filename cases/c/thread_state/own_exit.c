//@ expect: real
//@ levels: O1 each thread that ends so is missed for a twentieth of a second in every run
// A thread ends by a system call of its own, without the C library. It is joined like any other, and the rest goes on.
#include <pthread.h>
#include <sys/syscall.h>

int joined, shared;

static void *leave(void *arg) {
    joined = 1;
    shared = 1; // RACE!(a)
    __asm__ volatile("syscall" : : "a"(SYS_exit), "D"(0) : "memory");
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, leave, 0);
    shared = 2; // RACE!(a)
    pthread_join(t, 0);
    return joined != 1;
}
