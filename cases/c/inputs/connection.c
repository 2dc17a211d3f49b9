//@ expect: real
//@ stages: explore
//@ client: bash -c 'exec 3<>/dev/tcp/127.0.0.1/7791; echo get >&3; read -r x <&3'
// A command that the client never sends. It is read in two parts.
#include <arpa/inet.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

int shared;
static void *worker(void *p)
{
    shared++; // RACE!(a)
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
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(7791)};
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, (struct sockaddr *)&at, sizeof at) || listen(fd, 8))
        return 1;
    for (int one; (one = accept(fd, 0, 0)) >= 0; close(one)) {
        char line[4];
        if (read(one, line, 1) == 1 && recv(one, line + 1, 3, MSG_WAITALL) == 3)
            if (line[0] == 'd' && line[1] == 'e' && line[2] == 'l')
                race();
        write(one, "ok\n", 3);
    }
    return 0;
}
