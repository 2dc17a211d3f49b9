//@ expect: real
//@ stages: hunt scan
// An element is filled before its thread is created, but the thread of the pass before may still read it.
#include <pthread.h>

int inputs[64];

static void *worker(void *arg) {
    return (void *)(long)*(int *)arg; // RACE!(a)
}

int main(int argc, char **argv) {
    pthread_t t;
    for (int pass = 0; pass <= argc; pass++)
        for (int i = 0; i <= argc; i++) {
            inputs[i] = pass; // RACE!(a)
            pthread_create(&t, 0, worker, &inputs[i]);
            pthread_detach(t);
        }
    return !argv;
}
