// Bugs whose innermost frames or first decisive step are not the place to fix.
#include <atomic>
#include <cassert>
#include <pthread.h>
#include <semaphore>
#include <thread>
struct Mutex {
    pthread_mutex_t inner = PTHREAD_MUTEX_INITIALIZER;
    void lockImpl() { pthread_mutex_lock(&inner); }
    void unlockImpl() { pthread_mutex_unlock(&inner); }
    void lock() { lockImpl(); }
    void unlock() { unlockImpl(); }
} one, other;

struct ScopedLock {
    Mutex &mutex;
    ScopedLock(Mutex &mutex) : mutex(mutex) { mutex.lock(); }
    ~ScopedLock() { mutex.unlock(); }
};

[[gnu::noinline]] void notify() {
    ScopedLock first(one);
    ScopedLock second(other);
}

[[gnu::noinline]] void remove() {
    ScopedLock first(other);
    ScopedLock second(one);
}

std::atomic<bool> is_open = true, is_child_open = true;
bool has_child;

[[gnu::noinline]] void add_child() {
    if (!is_open) {
        is_child_open = false;
    } else if (is_child_open) {
        ScopedLock hold(one);
        has_child = true;
    }
}

[[gnu::noinline]] void close_all() {
    is_open = false;
    ScopedLock hold(one);
    if (has_child)
        is_child_open = false;
}

std::binary_semaphore work(0), done(0);

[[gnu::noinline]] void serve() {
    if (!is_open) work.acquire();
    done.release();
}

int main(int, char **arguments) {
    if (arguments[1][0] == 'd') {
        std::jthread first(notify), second([] { remove(); });
        return 0;
    }
    if (arguments[1][0] == 't') {
        std::thread(serve).detach();
        is_open = false;
        assert(done.try_acquire_for(std::chrono::seconds(5)));
    }
    { std::jthread first(add_child), second(close_all); }
    assert(!is_child_open);
}
