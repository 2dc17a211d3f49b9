//@ expect: order
//@ flags: -std=c++20
// Two readers see two independent stores in opposite orders.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> x, y;

bool only_first(std::atomic<int> &first, std::atomic<int> &second) {
    return first.load(std::memory_order_acquire) && !second.load(std::memory_order_acquire);
}

int main() {
    bool x_first, y_first;
    {
        std::jthread a([] { x.store(1, std::memory_order_release); }), b([] { y.store(1, std::memory_order_release); });
        std::jthread c([&] { x_first = only_first(x, y); }), d([&] { y_first = only_first(y, x); });
    }
    assert(!(x_first && y_first));
}
