//@ expect: real
// A program may reserve addresses until mmap fails. Those that detection needs are not available to it.
#define _GNU_SOURCE
#include <pthread.h>
#include <stddef.h>
#include <sys/mman.h>

enum { MAX_PARTS = 4096 };
static void *parts[MAX_PARTS];
int count;

static void *work(void *unused)
{
    count++; // RACE!(a)
    return unused;
}

int main(void)
{
    size_t size = 64ul << 30, mapped = 0;
    while (mapped < MAX_PARTS && (parts[mapped] = mmap(NULL, size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)) != MAP_FAILED)
        mapped++;
    while (mapped > 0)
        munmap(parts[--mapped], size);

    pthread_t thread;
    pthread_create(&thread, NULL, work, NULL);
    count++; // RACE!(a)
    pthread_join(thread, NULL);
    return 0;
}
