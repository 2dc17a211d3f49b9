//@ expect: none
//@ flags: -std=c++20
// A release store passes on what its thread has seen.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> data, relayed;

int main() {
    std::jthread writer([] { data.store(1, std::memory_order_relaxed); });
    std::jthread relay([] { relayed.store(data.load(std::memory_order_relaxed), std::memory_order_release); });
    std::jthread reader([] {
        if (relayed.load(std::memory_order_acquire)) assert(data.load(std::memory_order_relaxed));
    });
}
