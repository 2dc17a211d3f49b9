//@ expect: real
//@ stages: explore
//@ args: 5
// A byte goes through an atomic addition in one thread, an exchange and a compare-and-swap in another.
#include <pthread.h>
#include <stdatomic.h>

int shared;
static void *worker(void *p)
{
    shared++; // RACE!(a)
    return p;
}
static void race(void)
{
    pthread_t a, b;
    pthread_create(&a, NULL, worker, NULL);
    pthread_create(&b, NULL, worker, NULL);
    pthread_join(a, NULL);
    pthread_join(b, NULL);
}
static atomic_int sum = 1000, copy, done;
static void *add(void *p)
{
    atomic_fetch_add(&sum, 7 * *(char *)p);
    atomic_store(&done, 1);
    return p;
}
int main(int argc, char **argv)
{
    pthread_t t;
    if (argc < 2)
        return 0;
    pthread_create(&t, NULL, add, argv[1]);
    while (!atomic_load(&done))
        ;
    int none = 0;
    atomic_compare_exchange_strong(&copy, &none, atomic_exchange(&sum, 0));
    pthread_join(t, NULL);
    if (atomic_load(&copy) == 1742)
        race();
    return 0;
}
