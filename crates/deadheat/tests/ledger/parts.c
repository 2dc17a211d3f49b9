// Runs the parts that its arguments name, one after another. Each has one bug, except `unjoined`, which only earns a note.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

static atomic_int visits, data, ready;
static pthread_mutex_t locks[2] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};
int counter;

static void *race(void *second) {
    counter++;
    return second;
}

static void *lost_update(void *second) {
    int seen = visits;
    visits = seen + 1;
    return second;
}

static void *stale_read(void *second) {
    if (!second) {
        atomic_store_explicit(&data, 42, memory_order_relaxed);
        atomic_store_explicit(&ready, 1, memory_order_relaxed);
    } else if (atomic_load_explicit(&ready, memory_order_relaxed)) {
        assert(atomic_load_explicit(&data, memory_order_relaxed) == 42);
    }
    return second;
}

static void *directory(void *second) {
    const char *wanted = second ? "/usr" : "/etc";
    char current[64];
    assert(chdir(wanted) == 0 && getcwd(current, sizeof current) && !strcmp(current, wanted));
    return second;
}

static void *lock_order(void *second) {
    pthread_mutex_lock(&locks[!second]);
    pthread_mutex_lock(&locks[!!second]);
    pthread_mutex_unlock(&locks[0]);
    pthread_mutex_unlock(&locks[1]);
    return second;
}

static void *nothing(void *unused) { return unused; }

static void both(void *(*part)(void *)) {
    pthread_t first, second;
    pthread_create(&first, 0, part, 0);
    pthread_create(&second, 0, part, &second);
    pthread_join(first, 0);
    pthread_join(second, 0);
}

static void check_lost_update(void) { assert(visits == 2); }

int main(int count, char **parts) {
    for (int i = 1; i < count; i++) {
        pthread_t forgotten;
        if (!strcmp(parts[i], "race")) both(race);
        if (!strcmp(parts[i], "lost_update")) both(lost_update), check_lost_update();
        if (!strcmp(parts[i], "stale_read")) both(stale_read);
        if (!strcmp(parts[i], "directory")) both(directory);
        if (!strcmp(parts[i], "lock_order")) both(lock_order);
        if (!strcmp(parts[i], "unjoined")) pthread_create(&forgotten, 0, nothing, 0), usleep(1000);
    }
}
