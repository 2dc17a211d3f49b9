//@ expect: real misuse
// The notification comes after the unlock, so the waiter may already destroy the condition variable.
#include <condition_variable>
#include <mutex>
#include <thread>

struct Gate { // RACE!(a)
    std::mutex m;
    std::condition_variable cv;
    bool open = false;
};

static std::thread helper;

__attribute__((noinline)) static void pass_gate() {
    Gate gate;
    helper = std::thread([&gate] {
        {
            std::lock_guard<std::mutex> hold(gate.m);
            gate.open = true;
        }
        gate.cv.notify_all(); // RACE!(a) CAN(hunt:b) the end of its life
    });
    std::unique_lock<std::mutex> hold(gate.m);
    gate.cv.wait(hold, [&] { return gate.open; });
} // CAN(hunt:b) the end of its life

int main() {
    pass_gate();
    helper.join();
}
