//@ expect: order
//@ flags: -std=c++20
// A relaxed relay does not pass on what the relaying thread has seen.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> data, relayed;

int main() {
    std::jthread writer([] { data.store(1, std::memory_order_relaxed); });
    std::jthread relay([] { relayed.store(data.load(std::memory_order_relaxed), std::memory_order_relaxed); });
    std::jthread reader([] {
        if (relayed.load(std::memory_order_acquire)) assert(data.load(std::memory_order_relaxed));
    });
}
