//@ expect: none
// The alarm that is set before a program replaces itself ends the new one, when it is due.
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static double now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec + t.tv_nsec / 1e9;
}

int main(int argc, char **argv)
{
    if (argc > 1) {
        pause();
        return 9;
    }
    double begun = now();
    pid_t child = fork();
    if (child == 0) {
        // The new program does not count this time against the alarm.
        sleep(1);
        alarm(1);
        execl("/proc/self/exe", argv[0], "waits", (char *)0);
        _exit(8);
    }
    int status;
    waitpid(child, &status, 0);
    if (!WIFSIGNALED(status) || WTERMSIG(status) != SIGALRM || now() - begun < 1.999)
        abort();
    return 0;
}
