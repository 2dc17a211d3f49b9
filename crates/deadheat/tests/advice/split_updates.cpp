// One mutex across a read and a write is enough only in the first mode.
#include <pthread.h>
#include <thread>

volatile int count;
pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t changed = PTHREAD_COND_INITIALIZER;

[[gnu::noinline]] void increment() {
    int old = count;
    count = old + 1;
}

[[gnu::noinline]] int get() { return count; }
[[gnu::noinline]] void set(int value) { count = value; }

[[gnu::noinline]] void increment_by_calls() {
    int old = get();
    set(old + 1);
}

int main(int, char **arguments) {
    switch (arguments[1][0]) {
    case 'a': {
        std::jthread one(increment), other(increment);
        break;
    }
    case 't': {
        std::jthread one(increment), other(increment), third(set, 5);
        break;
    }
    case 'c': {
        std::jthread one(increment_by_calls), other(increment_by_calls), third(set, 5);
        break;
    }
    case 'd': {
        std::jthread waiter([] {
            timespec end = {time(nullptr) + 1, 0};
            pthread_mutex_lock(&mutex);
            pthread_cond_timedwait(&changed, &mutex, &end);
            pthread_mutex_unlock(&mutex);
        });
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
        pthread_cond_destroy(&changed);
    }
    }
}
