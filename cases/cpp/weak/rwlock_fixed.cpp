//@ expect: none
//@ flags: -std=c++20
// A reader-writer lock whose announcements are sequentially consistent.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> readers, low, high;
std::atomic<bool> writing;

void update() {
    writing.store(true, std::memory_order_seq_cst);
    while (readers.load(std::memory_order_seq_cst)) std::this_thread::yield();
    low.store(1, std::memory_order_relaxed);
    high.store(1, std::memory_order_relaxed);
    writing.store(false, std::memory_order_release);
}

int main() {
    std::jthread writer(update);
    readers.fetch_add(1, std::memory_order_seq_cst);
    if (!writing.load(std::memory_order_seq_cst)) assert(low.load(std::memory_order_relaxed) == high.load(std::memory_order_relaxed));
    readers.fetch_sub(1, std::memory_order_release);
}
