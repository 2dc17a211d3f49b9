//@ expect: lost-wakeup
//@ flags: -std=c++20
// The notifier skips the notification after a stale read of the number of waiters.
#include <atomic>
#include <cassert>
#include <condition_variable>
#include <mutex>
#include <thread>

std::atomic<int> waiters, items;
std::mutex lock;
std::condition_variable changed;

int main() {
    std::jthread consumer([] {
        std::unique_lock hold(lock);
        waiters.fetch_add(1, std::memory_order_relaxed);
        std::atomic_thread_fence(std::memory_order_seq_cst);
        changed.wait(hold, [] { return items.load(std::memory_order_relaxed) > 0; });
    });
    items.store(1, std::memory_order_release);
    if (waiters.load(std::memory_order_acquire)) {
        std::lock_guard hold(lock);
        changed.notify_one();
    }
}
