//@ expect: order
// The work-stealing deque of Chase and Lev, with two thieves. The fence in `take` is too weak.
#include <atomic>
#include <cassert>
#include <thread>
const auto relaxed = std::memory_order_relaxed, acquire = std::memory_order_acquire, release = std::memory_order_release,
           seq_cst = std::memory_order_seq_cst;

std::atomic<long> top, bottom;
std::atomic<int> slots[4];

void push(int item) {
    long b = bottom.load(relaxed);
    slots[b % 4].store(item, relaxed);
    bottom.store(b + 1, release);
}

int take() {
    long b = bottom.load(relaxed) - 1;
    bottom.store(b, release);
    std::atomic_thread_fence(std::memory_order_acq_rel);
    long t = top.load(relaxed);
    if (t < b) return slots[b % 4].load(relaxed);
    bool won = t == b && top.compare_exchange_strong(t, t + 1, seq_cst, relaxed);
    bottom.store(b + 1, release);
    return won ? slots[b % 4].load(relaxed) : 0;
}

int steal() {
    long t = top.load(acquire);
    std::atomic_thread_fence(seq_cst);
    if (t >= bottom.load(acquire)) return 0;
    int item = slots[t % 4].load(relaxed);
    return top.compare_exchange_strong(t, t + 1, seq_cst, relaxed) ? item : 0;
}

int main() {
    int first = 0, second = 0;
    std::thread one([&] { first = steal(); }), two([&] { second = steal(); });
    push(1);
    push(10);
    int own = take();
    own += take();
    one.join();
    two.join();
    assert(own + first + second == 11);
}
