//@ expect: real
//@ stages: hunt scan
// Threads of which one is joined before the other is made do not run beside each other.
#include <thread>

int stage, beside;

int main() {
    stage = 1;
    std::thread first([] { stage++; });
    first.join();
    std::thread second([] {
        stage++;
        beside = 1; // RACE!(a)
    });
    beside = 2; // RACE!(a)
    second.join();
    return stage != 3;
}
