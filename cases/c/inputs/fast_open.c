//@ expect: none
//@ stages: explore
//@ client: bash -c 'exec 3<>/dev/tcp/127.0.0.1/7793; read -r x <&3'
// What a program sends to itself is no input, also where it connects by sending.
#include <arpa/inet.h>
#include <pthread.h>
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
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(7793)};
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, (struct sockaddr *)&at, sizeof at) || listen(fd, 8))
        return 1;
    char got;
    int own = socket(AF_INET, SOCK_STREAM, 0);
    if (sendto(own, "a", 1, MSG_FASTOPEN, (struct sockaddr *)&at, sizeof at) != 1)
        return 0; // a kernel that has it switched off
    if (read(accept(fd, 0, 0), &got, 1) == 1 && got != 'a')
        race();
    for (int one; (one = accept(fd, 0, 0)) >= 0; close(one))
        write(one, "ok\n", 3);
    return 0;
}
