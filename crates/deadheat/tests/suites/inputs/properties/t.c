// One program for many tests. The first argument chooses what it does.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int counter, guarded;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void *racy(void *unused) { counter++; return 0; }
static void *locked(void *unused) {
  pthread_mutex_lock(&lock);
  guarded++;
  pthread_mutex_unlock(&lock);
  return 0;
}
static int twice(void *(*work)(void *)) {
  pthread_t other;
  pthread_create(&other, 0, work, 0);
  work(0);
  return pthread_join(other, 0);
}

int main(int argc, char **argv) {
  const char *mode = argv[1], *value = argc > 2 ? argv[2] : "0";
  if (!strcmp(mode, "exit")) return atoi(value);
  if (!strcmp(mode, "abort")) abort();
  if (!strcmp(mode, "print")) return puts(value) < 0;
  if (!strcmp(mode, "sleep")) return sleep(atoi(value));
  if (!strcmp(mode, "create")) return !fopen(value, "w");
  if (!strcmp(mode, "exists")) return access(value, F_OK) != 0;
  if (!strcmp(mode, "locked")) return twice(locked) + atoi(value);
  if (!strcmp(mode, "locked-abort")) { twice(locked); abort(); }
  if (!strcmp(mode, "race-if-set")) return twice(getenv("RACE") ? racy : locked);
  return 64;
}
