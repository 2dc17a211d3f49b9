//@ expect: none
//@ verdict: exhaustive
//@ flags: -std=c++20
// The standard library spins, counts its waiters and then waits for a futex.
#include <cassert>
#include <latch>
#include <thread>

int result;

int main() {
    std::latch done(1);
    std::thread worker([&] {
        result = 1;
        done.count_down();
    });
    done.wait();
    assert(result == 1);
    worker.join();
}
