// Bugs whose fix depends on what the program is meant to do.
#include <atomic>
#include <cassert>
#include <functional>
#include <mutex>
#include <thread>

void begin(), commit(), put(), peek();
bool is_empty();
int take();
std::mutex mutex;
int state[2], seen[2];
std::atomic<void (*)()> callback{[] {}};

// Each thread's unlock lets the other in, so keeping the lock for one of the two accesses does not help.
[[gnu::noinline]] void work(int me) {
    mutex.lock();
    mutex.unlock();
    if (me == 0)
        seen[me] = state[1];
    else
        state[me] = 1;
}

[[gnu::noinline]] void with_lock(const std::function<void()> &action) {
    std::lock_guard hold(mutex);
    action();
}

[[gnu::noinline]] void wake() { std::lock_guard hold(mutex); }

[[gnu::noinline]] void dispatch() {
    callback.load()();
    asm volatile("");
}

int main(int, char **arguments) {
    switch (arguments[1][0]) {
    case 't': {
        std::jthread reader(peek);
        begin();
        put();
        commit();
        break;
    }
    case 'u': {
        std::jthread one(work, 0), other(work, 1);
        break;
    }
    case 'r': {
        std::jthread one([] { with_lock(wake); });
        break;
    }
    case 'c': {
        auto use = [] {
            if (!is_empty())
                assert(take() >= 0);
        };
        std::jthread one(use), other(use);
        break;
    }
    case 'o': {
        static std::atomic<int> owners = 1;
        std::jthread one([] {
            for (int old = owners; !owners.compare_exchange_weak(old, old + 1);) {}
            state[0] = 1;
            owners--;
        });
        seen[0] = state[0];
        break;
    }
    case 'n': {
        std::jthread one([] { callback = nullptr; });
        dispatch();
    }
    }
}

#line 1 "library.cpp"
std::mutex writer;
int version, last;
std::atomic<int> items = 1;
[[gnu::noinline]] void begin() { writer.lock(); }
[[gnu::noinline]] void commit() { writer.unlock(); }
[[gnu::noinline]] void put() { version++; }
[[gnu::noinline]] void peek() { last = version; }
[[gnu::noinline]] bool is_empty() { return items == 0; }
[[gnu::noinline]] int take() { return --items; }
