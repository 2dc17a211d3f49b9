//@ expect: real
// The receiver takes the first message for that of the thread that wrote the data. A child process does not make that order fixed.
#include <arpa/inet.h>
#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

int data;
volatile int seen;
static int sender;
static struct sockaddr_in at = {AF_INET};

static void *sends(void *writes)
{
    if (writes)
        data = 1; // RACE!(a)
    sendto(sender, "x", 1, 0, (struct sockaddr *)&at, sizeof at);
    return 0;
}

int main(void)
{
    if (fork() == 0)
        _exit(0);
    wait(0);
    socklen_t size = sizeof at;
    int receiver = socket(AF_INET, SOCK_DGRAM, 0);
    sender = socket(AF_INET, SOCK_DGRAM, 0);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (bind(receiver, (struct sockaddr *)&at, size) || getsockname(receiver, (struct sockaddr *)&at, &size))
        return 1;
    pthread_t threads[2];
    char byte;
    pthread_create(&threads[0], 0, sends, &data);
    pthread_create(&threads[1], 0, sends, 0);
    usleep(1000), read(receiver, &byte, 1);
    seen = data; // RACE!(a)
    pthread_join(threads[0], 0);
    pthread_join(threads[1], 0);
    return 0;
}
