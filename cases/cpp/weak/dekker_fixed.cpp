//@ expect: none
//@ flags: -std=c++20
// Dekker's entry protocol with sequential consistency.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<bool> wants[2];
int counter;

void enter(int me) {
    wants[me].store(true, std::memory_order_seq_cst);
    if (!wants[!me].load(std::memory_order_seq_cst)) counter++;
    wants[me].store(false, std::memory_order_release);
}

int main() {
    std::jthread other(enter, 1);
    enter(0);
}
