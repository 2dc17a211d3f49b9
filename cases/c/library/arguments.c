//@ expect: real
// The C library accesses a seed, the end of a token and a printed string on behalf of its caller.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

unsigned seed = 1;
char text[8] = "a b", whole[8] = "ab", name[8] = "one", *nothing;
int seen;

static void *first(void *unused) {
    char *position, line[32];
    rand_r(&seed);                       // RACE!(seed)
    strtok_r(text, " ", &position);      // RACE!(token)
    strtok_r(whole, " ", &position);
    snprintf(line, sizeof line, "%*d%% %s %s", 2, 1, nothing, name); // RACE!(name)
    return line[0] ? unused : 0;
}

static void *second(void *unused) {
    rand_r(&seed);  // RACE!(seed)
    seen = text[1]; // RACE!(token)
    seen += whole[1] + whole[2];
    name[2] = 'c';  // RACE!(name)
    return unused;
}

int main(void) {
    pthread_t t, u;
    pthread_create(&t, 0, first, 0);
    pthread_create(&u, 0, second, 0);
    pthread_join(t, 0);
    pthread_join(u, 0);
}
