//@ expect: deadlock
// A harness runs a case in a child, with an alarm as its time limit. The case joins a thread that needs its mutex.
#include <pthread.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

static pthread_mutex_t state = PTHREAD_MUTEX_INITIALIZER;
static int paused;

static void *pause_service(void *unused) {
    pthread_mutex_lock(&state); // RACE!(cycle)
    paused = 1;
    pthread_mutex_unlock(&state);
    return unused;
}

static void case_close_while_pausing(void) {
    pthread_t t;
    pthread_create(&t, 0, pause_service, 0);
    usleep(1000);
    pthread_mutex_lock(&state);
    pthread_join(t, 0); // RACE!(cycle)
    pthread_mutex_unlock(&state);
}

int main(void) {
    pid_t child = fork();
    if (child == 0) {
        alarm(30);
        case_close_while_pausing();
        _exit(0);
    }
    int status;
    waitpid(child, &status, 0);
    puts(status ? "1 case broke" : "all cases passed");
    return status != 0;
}
