// One bug of each kind, chosen by the first argument. Every release's fixtures are recorded from this program.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_MUTEX_INITIALIZER;
int counter, balance = 10;
int *volatile block;
volatile int sink;

static void *count(void *p) {
    counter++; // COUNT
    return p;
}

static void *publish(void *p) {
    *block = 1;
    return p;
}

static void *consume(void *p) {
    usleep(50000);
    assert(*block == 1);
    return p;
}

static void *forward(void *p) {
    pthread_mutex_lock(&a);
    pthread_mutex_lock(&b); // FORWARD
    pthread_mutex_unlock(&b);
    pthread_mutex_unlock(&a);
    return p;
}

static void *backward(void *p) {
    pthread_mutex_lock(&b);
    pthread_mutex_lock(&a); // BACKWARD
    pthread_mutex_unlock(&a);
    pthread_mutex_unlock(&b);
    return p;
}

static void *withdraw(void *p) {
    pthread_mutex_lock(&a);
    int enough = balance >= 10;
    pthread_mutex_unlock(&a);
    pthread_mutex_lock(&a);
    balance -= enough ? 10 : 0;
    pthread_mutex_unlock(&a);
    return p;
}

static void *use(void *p) {
    sink = *block;
    return p;
}

static void *release(void *p) {
    free(block);
    return p;
}

static void *lock(void *p) {
    pthread_mutex_lock(&b);
    return p;
}

static void run(void *(*first)(void *), void *(*second)(void *)) {
    pthread_t t, u;
    pthread_create(&t, 0, first, 0);
    pthread_create(&u, 0, second, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
}

int main(int argc, char **argv) {
    const char *bug = argc > 1 ? argv[1] : "";
    block = calloc(1, sizeof *block);
    switch (*bug) {
    case 'r': // races
        run(count, count);
        run(publish, consume);
        break;
    case 'd': // deadlock
        run(forward, backward);
        break;
    case 'a': // atomicity
        run(withdraw, withdraw);
        assert(balance == 0);
        break;
    case 'f': // free
        run(use, release);
        break;
    case 'm': // misuse
        run(lock, use);
        pthread_mutex_unlock(&b);
        break;
    }
    return 0;
}
