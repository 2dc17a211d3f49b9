//@ expect: real
// How much a thread does is up to a random device and to the processor that it runs on. A run repeats all the same.
#include <atomic>
#include <random>
#include <sched.h>
#include <thread>

std::atomic<int> steps;
int total;

static void work() {
    for (unsigned n = std::random_device()() % 200 + sched_getcpu(); n > 0; n--)
        steps.fetch_add(1, std::memory_order_relaxed);
    total++; // RACE!(a)
}

int main() {
    std::thread t(work), u(work);
    t.join(), u.join();
}
