//@ expect: harmful(exit-status)
//@ client: bash -c 'exec 3<>/dev/tcp/127.0.0.1/7789 4<>/dev/tcp/127.0.0.1/7789; echo >&3; echo >&4; read -r x <&3; read -r y <&4; test $x != $y'
//@ levels: O1 a run costs what its client costs, at any level
// Only the client sees the harm, and the server has no handler for the signal that ends it.
#include <arpa/inet.h>
#include <pthread.h>
#include <unistd.h>

volatile char next = 'a';

static void *serve(void *fd) {
    char line[2];
    read((long)fd, line, 1);
    line[0] = next; // RACE!(a)
    next = line[0] + 1; // RACE!(a) RACE!(b)
    line[1] = '\n';
    write((long)fd, line, 2);
    return 0;
}

int main(void) {
    struct sockaddr_in at = {AF_INET, htons(7789), {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, (struct sockaddr *)&at, sizeof at) || listen(fd, 8))
        return 1;
    for (pthread_t t;; pthread_detach(t))
        pthread_create(&t, 0, serve, (void *)(long)accept(fd, 0, 0));
}
