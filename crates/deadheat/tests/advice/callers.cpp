// Bugs for which the obvious advice would be wrong.
#include <atomic>
#include <functional>
#include <mutex>
#include <thread>

std::mutex table, other;
int size, seen;
std::atomic<int> count;

[[gnu::noinline]] void grow() { size++; }
[[gnu::noinline]] void look() { seen = size; }

struct Signal {
    std::mutex mutex;
    [[gnu::noinline]] void emit(const std::function<void()> &slot) {
        std::lock_guard hold(mutex);
        slot();
    }
} first, second;

int main(int, char **arguments) {
    switch (arguments[1][0]) {
    case 'h': {
        { std::lock_guard hold(table); grow(); }
        std::jthread writer([] { std::lock_guard hold(other); grow(); });
        std::lock_guard hold(table);
        look();
        break;
    }
    case 'c': {
        std::jthread one([] { first.emit([] { second.emit([] {}); }); });
        second.emit([] { first.emit([] {}); });
        break;
    }
    case 'r': {
        std::jthread user([] { count++; });
        new (&count) std::atomic<int>(5);
    }
    }
}
