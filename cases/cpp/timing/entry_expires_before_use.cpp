//@ expect: atomicity
// A cache looks an entry up in two steps, and its reaper removes the entry after 200 ms.
#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>

static std::mutex lock;
static std::map<int, int> cache{{1, 7}};

static bool has(int key) {
    std::lock_guard hold(lock);
    return cache.count(key);
}

static int get(int key) {
    std::lock_guard hold(lock);
    return cache.at(key);
}

int main() {
    std::thread reaper([] {
        std::this_thread::sleep_for(std::chrono::milliseconds(200));
        std::lock_guard hold(lock);
        cache.clear();
    });
    if (has(1)) get(1);
    reaper.join();
}
