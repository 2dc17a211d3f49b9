//@ expect: deadlock
//@ stages: explore
// Under one number the locks are taken the other way round. Nothing races.
#include <pthread.h>
#include <stdlib.h>

pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_MUTEX_INITIALIZER;

static void *forwards(void *p)
{
    pthread_mutex_lock(&a);
    pthread_mutex_lock(&b); // RACE!(ring)
    pthread_mutex_unlock(&b);
    pthread_mutex_unlock(&a);
    return p;
}
static void *backwards(void *p)
{
    pthread_mutex_lock(&b);
    pthread_mutex_lock(&a); // RACE!(ring)
    pthread_mutex_unlock(&a);
    pthread_mutex_unlock(&b);
    return p;
}
int main(void)
{
    pthread_t t, u;
    pthread_create(&t, NULL, forwards, NULL);
    if (rand() % 1000 == 77)
        pthread_create(&u, NULL, backwards, NULL);
    else
        pthread_create(&u, NULL, forwards, NULL);
    pthread_join(t, NULL);
    pthread_join(u, NULL);
    return 0;
}
