//@ expect: none
//@ flags: -std=c++20
// A read-modify-write continues the release sequence.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> data, stage;

int main() {
    std::jthread first([] {
        data.store(1, std::memory_order_relaxed);
        stage.store(1, std::memory_order_release);
    });
    std::jthread second([] {
        while (stage.load(std::memory_order_relaxed) != 1) std::this_thread::yield();
        stage.exchange(2, std::memory_order_relaxed);
    });
    while (stage.load(std::memory_order_relaxed) != 2) std::this_thread::yield();
    if (stage.load(std::memory_order_acquire) == 2) assert(data.load(std::memory_order_relaxed));
}
