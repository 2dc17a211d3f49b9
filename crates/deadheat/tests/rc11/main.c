#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

static volatile unsigned memory[LOCATIONS];
static unsigned found[8];

FUNCTIONS
static const struct { int operations; void *(*threads[5])(void *); } tests[] = {
TABLE};

int main(int argc, char **argv) {
  int test = atoi(argv[1]), count = 0;
  pthread_t threads[4];
  for (; tests[test].threads[count]; count++)
    pthread_create(&threads[count], 0, tests[test].threads[count], 0);
  while (count--)
    pthread_join(threads[count], 0);
  FILE *outcomes = fopen(argv[2], "a");
  for (int at = 0; at < tests[test].operations; at++)
    fprintf(outcomes, "%u ", found[at]);
  for (int at = 0; at < LOCATIONS; at++)
    fprintf(outcomes, "%u ", __atomic_load_n(&memory[at], __ATOMIC_RELAXED));
  fputc('\n', outcomes);
  return fclose(outcomes);
}
