// Two bugs of each kind that end in the same lines of libstdc++. The argument chooses one.
#include <mutex>
#include <pthread.h>
#include <vector>

struct Cache { std::vector<int> log, keys; std::mutex a, b, c, d; } cache;

static void *note(void *p) { cache.log.push_back(1); return p; }
static void *remember(void *p) { cache.keys.push_back(2); return p; }
static void *both(void *p) { return remember(note(p)); }
static void *ab(void *p) { std::lock_guard<std::mutex> first(cache.a), second(cache.b); return p; }
static void *ba(void *p) { std::lock_guard<std::mutex> first(cache.b), second(cache.a); return p; }
static void *cd(void *p) { std::lock_guard<std::mutex> first(cache.c), second(cache.d); return p; }
static void *dc(void *p) { std::lock_guard<std::mutex> first(cache.d), second(cache.c); return p; }

int main(int, char **argv) {
    void *(*scenarios[][2])(void *) = {{note, note}, {remember, remember}, {ab, ba}, {cd, dc}, {both, both}};
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], 0, scenarios[argv[1][0] - '0'][i], 0);
    for (pthread_t thread : threads) pthread_join(thread, 0);
}
