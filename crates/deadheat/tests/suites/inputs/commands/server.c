// Serves each connection to the socket file in its first argument by a thread, until it is killed. The threads count in
// `requests`: with no lock ("race"), with a mutex ("mutex"), or with the lock in spin.c ("spin").
#define _POSIX_C_SOURCE 200809L
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

void spin_lock(void);
void spin_unlock(void);

int requests;
static char mode;
static pthread_mutex_t guard = PTHREAD_MUTEX_INITIALIZER;

static void *serve(void *connection) {
    char byte;
    while (read((long)connection, &byte, 1) == 1) {
        mode == 'm' ? (void)pthread_mutex_lock(&guard) : mode == 's' ? spin_lock() : (void)0;
        requests++;
        mode == 'm' ? (void)pthread_mutex_unlock(&guard) : mode == 's' ? spin_unlock() : (void)0;
        write((long)connection, &byte, 1);
    }
    return 0;
}

int main(int count, char **words) {
    struct sockaddr_un address = {AF_UNIX};
    strcpy(address.sun_path, words[1]);
    mode = words[2][0];
    // Under this standard, `signal` has another symbol. The handler must not get the fault by which deadheat notices spin.c.
    signal(SIGSEGV, _exit);
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 8))
        return 1;
    for (;;) {
        pthread_t thread;
        pthread_create(&thread, 0, serve, (void *)(long)accept(listener, 0, 0));
    }
}
