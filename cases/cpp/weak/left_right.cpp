//@ expect: order
//@ flags: -std=c++20
// The writer of two copies misses a reader, and overwrites the copy that it reads.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> active, reading, copies[2][2];

void update(std::atomic<int> *copy) {
    copy[0].store(1, std::memory_order_relaxed);
    copy[1].store(1, std::memory_order_relaxed);
}

int main() {
    std::jthread writer([] {
        update(copies[1]);
        active.store(1, std::memory_order_seq_cst);
        while (reading.load(std::memory_order_seq_cst)) std::this_thread::yield();
        update(copies[0]);
    });
    reading.store(1, std::memory_order_relaxed);
    std::atomic<int> *copy = copies[active.load(std::memory_order_acquire)];
    assert(copy[0].load(std::memory_order_relaxed) == copy[1].load(std::memory_order_relaxed));
    reading.store(0, std::memory_order_release);
}
