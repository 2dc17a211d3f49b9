//@ expect: none
//@ levels: O1 the calls are the same at each
// A watcher polls an inotify descriptor while the main thread sleeps for an hour. The sleep must take no real time.
#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

int events;

static void *watcher(void *arg) {
    char event[256];
    while (poll(&(struct pollfd){events, POLLIN}, 1, 600 * 1000) == 0) {
    }
    assert(read(events, event, sizeof event) > 0);
    return arg;
}

int main(void) {
    pthread_t t;
    char directory[] = "watched.XXXXXX";
    events = inotify_init1(0);
    inotify_add_watch(events, mkdtemp(directory), IN_CREATE);
    int at = open(directory, O_RDONLY);
    pthread_create(&t, 0, watcher, 0);
    sleep(3600);
    close(openat(at, "ready", O_CREAT | O_WRONLY, 0600));
    pthread_join(t, 0);
    return unlinkat(at, "ready", 0) || rmdir(directory);
}
