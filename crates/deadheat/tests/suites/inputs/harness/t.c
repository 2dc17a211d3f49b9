// Usage: t USUAL RARE [race]. Each is a text to print, followed by `=` and an exit status or `abort`.
// The program takes RARE if an atomic update was lost, which only some schedules cause.
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static atomic_int updates;
int racy;

static void *update(void *races) {
  atomic_store(&updates, atomic_load(&updates) + 1);
  if (races) racy++;
  return 0;
}

int main(int argc, char **argv) {
  if (!strcmp(argv[1], "getenv")) {
    for (int n = 2; n < argc; n++) printf("ok - %s=%s\n", argv[n], getenv(argv[n]) ? getenv(argv[n]) : "unset");
    return 1;
  }
  pthread_t first, second;
  pthread_create(&first, 0, update, argv[3]);
  pthread_create(&second, 0, update, argv[3]);
  pthread_join(first, 0);
  pthread_join(second, 0);
  char *text = argv[updates == 2 ? 1 : 2], *status = strrchr(text, '=');
  for (; text < status; text++) putchar(*text == '|' ? '\n' : *text);
  if (!strcmp(status, "=abort")) abort();
  return atoi(status + 1);
}
