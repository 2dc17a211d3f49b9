//@ expect: real
// Each of two threads receives a request, counts it and answers. No answer is a request, so nothing orders the counts.
#include <arpa/inet.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

int on_pairs, on_datagrams;
static int pairs[2][2], server;

static void *serve_pair(void *p)
{
    char byte;
    read(pairs[(long)p][0], &byte, 1);
    on_pairs++; // RACE!(a)
    write(pairs[(long)p][0], &byte, 1);
    return 0;
}

static void *serve_datagram(void *p)
{
    struct sockaddr_in from;
    socklen_t size = sizeof from;
    char byte;
    recvfrom(server, &byte, 1, 0, (struct sockaddr *)&from, &size);
    on_datagrams++; // RACE!(b)
    sendto(server, &byte, 1, 0, (struct sockaddr *)&from, size);
    return p;
}

int main(void)
{
    struct sockaddr_in at = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof at;
    int client = socket(AF_INET, SOCK_DGRAM, 0);
    server = socket(AF_INET, SOCK_DGRAM, 0);
    if (bind(server, (struct sockaddr *)&at, size) || getsockname(server, (struct sockaddr *)&at, &size))
        return 1;
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, pairs[0]) || socketpair(AF_UNIX, SOCK_STREAM, 0, pairs[1]))
        return 1;
    if (fork() == 0) {
        for (int i = 0; i < 2; i++)
            write(pairs[i][1], "x", 1), sendto(client, "x", 1, 0, (struct sockaddr *)&at, size);
        _exit(0);
    }
    pthread_t threads[4];
    for (long i = 0; i < 4; i++)
        pthread_create(&threads[i], 0, i < 2 ? serve_pair : serve_datagram, (void *)i);
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], 0);
    wait(0);
    return 0;
}
