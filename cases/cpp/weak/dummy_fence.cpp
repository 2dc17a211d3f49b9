//@ expect: order
//@ flags: -std=c++20
// An update of a dummy word that is not sequentially consistent is no fence.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<int> flags[2], dummies[2];
int saw[2];

void announce(int me) {
    flags[me].store(1, std::memory_order_relaxed);
    dummies[me].fetch_add(1, std::memory_order_relaxed);
    saw[me] = flags[!me].load(std::memory_order_relaxed);
}

int main() {
    std::thread other(announce, 1);
    announce(0);
    other.join();
    assert(saw[0] || saw[1]);
}
