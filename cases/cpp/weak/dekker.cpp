//@ expect: real
//@ flags: -std=c++20
// Dekker's entry protocol with acquire and release lets both threads in.
#include <atomic>
#include <cassert>
#include <thread>

std::atomic<bool> wants[2];
int counter;

void enter(int me) {
    wants[me].store(true, std::memory_order_release);
    if (!wants[!me].load(std::memory_order_acquire)) counter++; // RACE!(a)
    wants[me].store(false, std::memory_order_release);
}

int main() {
    std::jthread other(enter, 1);
    enter(0);
}
