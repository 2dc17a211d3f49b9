//@ expect: none
//@ flags: -std=c++20
// Sequentially consistent readers agree on the order of two stores.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> x, y;

bool only_first(std::atomic<int> &first, std::atomic<int> &second) {
    return first.load(std::memory_order_seq_cst) && !second.load(std::memory_order_seq_cst);
}

int main() {
    bool x_first, y_first;
    {
        std::jthread a([] { x.store(1, std::memory_order_seq_cst); }), b([] { y.store(1, std::memory_order_seq_cst); });
        std::jthread c([&] { x_first = only_first(x, y); }), d([&] { y_first = only_first(y, x); });
    }
    assert(!(x_first && y_first));
}
