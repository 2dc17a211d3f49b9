//@ expect: order
// The server thread calls listen, and the client only yields before it connects.
#include <assert.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <unistd.h>

static int server;

static void *serve(void *unused) {
    listen(server, 1);
    close(accept(server, NULL, NULL));
    return unused;
}

int main(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    server = socket(AF_INET, SOCK_STREAM, 0);
    bind(server, (struct sockaddr *)&address, size);
    getsockname(server, (struct sockaddr *)&address, &size);
    pthread_t thread;
    pthread_create(&thread, NULL, serve, NULL);
    sched_yield();
    int refused = connect(socket(AF_INET, SOCK_STREAM, 0), (struct sockaddr *)&address, size);
    assert(!refused);
    pthread_join(thread, NULL);
}
