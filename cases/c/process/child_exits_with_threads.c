//@ expect: none
// A child exits while its threads are blocked. Its main thread is a zombie before the others have been released.
// The parent's sleep must not end before the whole child has.
#include <assert.h>
#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;

static void *block(void *unused) {
  pthread_mutex_lock(&gate);
  return unused;
}

int main(void) {
  for (int round = 0; round < 2; round++) {
    pid_t child = fork();
    if (child == 0) {
      pthread_t thread;
      pthread_mutex_lock(&gate);
      for (int i = 0; i < 8; i++) pthread_create(&thread, 0, block, 0);
      _exit(0);
    }
    sleep(1);
    assert(waitpid(child, 0, WNOHANG) == child);
  }
}
