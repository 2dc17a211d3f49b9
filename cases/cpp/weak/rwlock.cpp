//@ expect: order
//@ flags: -std=c++20
// Readers and the writer announce themselves without a total order, so a reader sees half an update.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> readers, low, high;
std::atomic<bool> writing;

void update() {
    writing.store(true, std::memory_order_release);
    while (readers.load(std::memory_order_acquire)) std::this_thread::yield();
    low.store(1, std::memory_order_relaxed);
    high.store(1, std::memory_order_relaxed);
    writing.store(false, std::memory_order_release);
}

int main() {
    std::jthread writer(update);
    readers.fetch_add(1, std::memory_order_acq_rel);
    if (!writing.load(std::memory_order_acquire)) assert(low.load(std::memory_order_relaxed) == high.load(std::memory_order_relaxed));
    readers.fetch_sub(1, std::memory_order_release);
}
