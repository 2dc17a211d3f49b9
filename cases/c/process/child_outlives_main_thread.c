//@ expect: none
// The main thread of a child exits, and another thread goes on. The child still counts when the parent's time passes.
#include <assert.h>
#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

static void *work(void *main_thread) {
  pthread_join((pthread_t)main_thread, 0);
  for (int i = 0; i < 5; i++) usleep(1000);
  _exit(0);
}

int main(void) {
  pid_t child = fork();
  if (child == 0) {
    pthread_t thread;
    pthread_create(&thread, 0, work, (void *)pthread_self());
    pthread_exit(0);
  }
  sleep(1);
  assert(waitpid(child, 0, WNOHANG) == child);
}
