//@ expect: real
//@ stages: explore
//@ args: 1
// Each thread reads the same number: its first digit, read once more, is not its second.
#include <pthread.h>
#include <stdlib.h>

int shared;
static void *worker(void *text)
{
    if (atoi(text) == 4711)
        shared++; // RACE!(a)
    return NULL;
}
int main(int argc, char **argv)
{
    pthread_t threads[3];
    if (argc < 2)
        return 0;
    for (int i = 0; i < 3; i++)
        pthread_create(&threads[i], NULL, worker, argv[1]);
    for (int i = 0; i < 3; i++)
        pthread_join(threads[i], NULL);
    return 0;
}
