//@ expect: real
//@ stages: explore
//@ args: 0
// The argument is copied by snprintf. The assertions fail in the symbolic build if its model differs from the C library.
#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int hits;
static void *work(void *p)
{
    hits++; // RACE!(a)
    return p;
}
int main(int argc, char **argv)
{
    char text[32];
    const char *volatile word = "word";
    assert(snprintf(text, 3, "%s", word) == 4 && !strcmp(text, "wo"));
    assert(snprintf(NULL, 0, "%s/%s", word, word) == 9);
    assert(sprintf(text, "%.2s%%%c%.*s%.*s%.s", word, '-', 1, word, -1, word, word) == 9 && !strcmp(text, "wo%-wword"));
    assert(sprintf(text, "%5s%d", word, 7) == 6 && !strcmp(text, " word7"));
    snprintf(text, sizeof text, "n=%s", argc > 1 ? argv[1] : "");
    pthread_t t;
    pthread_create(&t, NULL, work, NULL);
    if (atol(text + 2) * 7 + 1 == 286728)
        hits++; // RACE!(a)
    return pthread_join(t, NULL);
}
