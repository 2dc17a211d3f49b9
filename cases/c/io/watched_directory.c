//@ expect: none
//@ incomplete: unproven-races
//@ levels: O1 what the calls do is the same at each
// A thread waits for a file to appear, and reads what was written before it did.
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

int events, message;

static void *watcher(void *arg) {
    char event[256];
    assert(read(events, event, sizeof event) > 0);
    assert(message == 7); // MAY(hunt:a) ordered by the event
    return arg;
}

int main(void) {
    pthread_t t;
    char directory[] = "watched.XXXXXX";
    events = inotify_init();
    inotify_add_watch(events, mkdtemp(directory), IN_CREATE);
    int at = open(directory, O_RDONLY);
    pthread_create(&t, 0, watcher, 0);
    message = 7; // MAY(hunt:a) ordered by the event
    close(openat(at, "ready", O_CREAT | O_WRONLY, 0600));
    pthread_join(t, 0);
    return unlinkat(at, "ready", 0) || rmdir(directory);
}
