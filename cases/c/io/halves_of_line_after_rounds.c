//@ expect: order
//@ levels: O1 the calls are the same at each
// Two threads print a line in two calls each. The rounds before that give too many executions to try them all.
#include <assert.h>
#include <pthread.h>
#include <stdio.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int rounds;
FILE *out;

static void *print(void *letter) {
    for (int i = 0; i < 30; i++) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
    fprintf(out, "%s=", (char *)letter);
    fprintf(out, "%s;", (char *)letter);
    return 0;
}

int main(void) {
    out = tmpfile();
    pthread_t a, b;
    pthread_create(&a, 0, print, "a");
    pthread_create(&b, 0, print, "b");
    pthread_join(a, 0);
    pthread_join(b, 0);
    char text[8];
    rewind(out);
    assert(fread(text, 1, 8, out) == 8 && text[0] == text[2]);
}
