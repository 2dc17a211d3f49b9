//@ expect: order
//@ levels: O1 the calls are the same at each
// Two threads share the working directory. A third one is never joined, which is only a note and must not end the search.
#include <assert.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int rounds;

static void *nothing(void *unused) { return unused; }

static void *visit(void *directory) {
    for (int i = 0; i < 30; i++) {
        pthread_mutex_lock(&lock);
        rounds++;
        pthread_mutex_unlock(&lock);
    }
    char current[64];
    assert(chdir(directory) == 0 && getcwd(current, sizeof current));
    assert(strcmp(current, directory) == 0);
    return 0;
}

int main(void) {
    pthread_t forgotten, a, b;
    pthread_create(&forgotten, 0, nothing, 0);
    usleep(1000);
    pthread_create(&a, 0, visit, "/usr");
    pthread_create(&b, 0, visit, "/etc");
    pthread_join(a, 0);
    pthread_join(b, 0);
}
