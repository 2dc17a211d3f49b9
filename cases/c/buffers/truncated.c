//@ expect: none
// With MSG_TRUNC the result is the datagram's length, not what was stored.
#include <pthread.h>
#include <sys/socket.h>

struct { char buffer[4], behind; } s;
int ends[2];

static void *other(void *arg) {
    recv(ends[0], s.buffer, sizeof s.buffer, MSG_TRUNC);
    return arg;
}

int main(void) {
    pthread_t t;
    socketpair(AF_UNIX, SOCK_DGRAM, 0, ends);
    send(ends[1], "12345678", 8, 0);
    pthread_create(&t, 0, other, 0);
    s.behind = 1;
    return pthread_join(t, 0);
}
