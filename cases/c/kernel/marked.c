//@ expect: real
//@ stages: hunt scan
//@ libraries: kernel
//@ flags: -lkernel
// By the Linux kernel's memory model accesses by READ_ONCE and WRITE_ONCE, which are volatile, do not race with each other.
#include <pthread.h>

#define ONCE(x) (*(volatile int *)&(x))

#ifdef LIBRARY_kernel
int _printk(const char *text, ...) { return text[0]; }
#else
int _printk(const char *text, ...);
int marked, half_marked, plain;

static void *worker(void *arg) {
    ONCE(marked) = 1;      // CAN(hunt:c) by C11, which a hunt goes by, it is a race
    ONCE(half_marked) = 1; // RACE!(a)
    plain = 1;             // RACE!(b)
    return arg;
}

int main(void) {
    pthread_t t;
    int sum;
    pthread_create(&t, 0, worker, 0);
    sum = ONCE(marked); // CAN(hunt:c) the same
    sum += half_marked; // RACE!(a)
    sum += plain;       // RACE!(b)
    _printk("%d", sum);
    pthread_join(t, 0);
    return 0;
}
#endif
