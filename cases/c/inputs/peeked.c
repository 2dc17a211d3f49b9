//@ expect: none
//@ stages: explore
//@ client: bash -c 'exec 3<>/dev/tcp/127.0.0.1/7794; echo get >&3; read -r x <&3'
// A byte that is peeked at and then read by stdio is the same both times, whatever the client sends.
#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

int shared;
static void *worker(void *p)
{
    shared++;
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
int main(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(7794)};
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, (struct sockaddr *)&at, sizeof at) || listen(fd, 8))
        return 1;
    for (int one; (one = accept(fd, 0, 0)) >= 0; close(one)) {
        char first;
        if (recv(one, &first, 1, MSG_PEEK) == 1 && first != fgetc(fdopen(dup(one), "r")))
            race();
        write(one, "ok\n", 3);
    }
    return 0;
}
