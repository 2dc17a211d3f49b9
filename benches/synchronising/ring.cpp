// A producer and a consumer pass records through a lock-free ring, and yield when it is full or empty.
#include <atomic>
#include <cassert>
#include <thread>
constexpr unsigned long N = 2000000, SIZE = 1024;
struct Record { unsigned long number, square; } ring[SIZE];
alignas(64) std::atomic<unsigned long> head, tail;
int main() {
    std::thread producer([] {
        for (unsigned long i = 0; i < N; i++) {
            while (i - tail.load(std::memory_order_acquire) == SIZE) std::this_thread::yield();
            ring[i % SIZE] = {i, i * i};
            head.store(i + 1, std::memory_order_release);
        }
    });
    for (unsigned long i = 0; i < N; i++) {
        while (head.load(std::memory_order_acquire) == i) std::this_thread::yield();
        assert(ring[i % SIZE].number == i && ring[i % SIZE].square == i * i);
        tail.store(i + 1, std::memory_order_release);
    }
    producer.join();
}
