//@ expect: none
// The notification is made under the lock, so the waiter cannot destroy the condition variable before it.
#include <condition_variable>
#include <mutex>
#include <thread>

struct Gate { // MAY(hunt:a) the lock orders the notification before the destructor
    std::mutex m;
    std::condition_variable cv;
    bool open = false;
};

static std::thread helper;

__attribute__((noinline)) static void pass_gate() {
    Gate gate;
    helper = std::thread([&gate] {
        std::lock_guard<std::mutex> hold(gate.m);
        gate.open = true;
        gate.cv.notify_all(); // MAY(hunt:a) likewise
    });
    std::unique_lock<std::mutex> hold(gate.m);
    gate.cv.wait(hold, [&] { return gate.open; });
}

int main() {
    pass_gate();
    helper.join();
}
