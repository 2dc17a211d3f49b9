//@ expect: real
// strcmp reads as far as the strings are equal: all of the first pair, and two bytes of the second.
#include <pthread.h>
#include <string.h>

char key[] = "volume-1", wanted[] = "volume-1", label[] = "volume-1", other[] = "vendor-1";
static volatile int sink;

static void *renumber(void *unused) {
    key[7] = '2'; // RACE!(a)
    label[7] = '2';
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, renumber, NULL);
    sink = strcmp(key, wanted); // RACE!(a)
    sink = strcmp(label, other);
    pthread_join(thread, NULL);
}
