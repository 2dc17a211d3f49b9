//@ expect: real
//@ client: perl -e 'for (0, 1) { socket $s[$_], 1, 1, 0; connect $s[$_], pack("SZ108", 1, "socket") or die } syswrite $_, "x" for @s; sysread $_, $x, 1 or die for @s'
//@ levels: O1 a run costs what its client costs, at any level
// The answer on one connection does not order the request on another.
#include <pthread.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

int served;

static void *serve(void *p)
{
    int fd = (int)(long)p;
    char byte;
    if (read(fd, &byte, 1) == 1) {
        served++; // RACE!(a)
        write(fd, &byte, 1);
    }
    close(fd);
    return 0;
}

int main(void)
{
    struct sockaddr_un at = {AF_UNIX, "socket"};
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    if (bind(fd, (struct sockaddr *)&at, sizeof at) || listen(fd, 8))
        return 1;
    for (;;) {
        int one = accept(fd, 0, 0);
        pthread_t thread;
        if (one >= 0 && !pthread_create(&thread, 0, serve, (void *)(long)one))
            pthread_detach(thread);
    }
}
