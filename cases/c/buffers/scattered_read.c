//@ expect: real
// readv fills the header and the first bytes of the body.
#include <pthread.h>
#include <sys/uio.h>
#include <unistd.h>

char header[4], body[32];
static volatile char sink;

static void *peek(void *unused) {
    sink = body[2]; // RACE!(a)
    sink = body[20];
    return unused;
}

int main(void) {
    int ends[2];
    pthread_t thread;
    struct iovec parts[] = {{header, sizeof header}, {body, sizeof body}};
    if (pipe(ends) || write(ends[1], "headbody", 8) != 8) return 1;
    pthread_create(&thread, NULL, peek, NULL);
    ssize_t count = readv(ends[0], parts, 2); // RACE!(a)
    pthread_join(thread, NULL);
    return count != 8;
}
