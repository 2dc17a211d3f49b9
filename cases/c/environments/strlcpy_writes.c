//@ expect: real
// The C library has strlcpy since glibc 2.38.
#define _GNU_SOURCE
#include <pthread.h>
#include <string.h>
#if !__GLIBC_PREREQ(2, 38)
#define strlcpy strncpy
#endif
char buffer[64];
const char *volatile source = "hello";
volatile size_t room = 32;
static void *work(void *unused) {
    strlcpy(buffer, source, room); // RACE!(buffer)
    return 0;
}
int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, work, 0);
    pthread_create(&b, 0, work, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
