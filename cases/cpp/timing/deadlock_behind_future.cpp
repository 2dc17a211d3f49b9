//@ expect: deadlock
// The test waits for a task with a time limit, and aborts if that expires. The task is in a deadlock then.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <mutex>
#include <thread>

static std::mutex sessions, statistics;

int main() {
    std::thread reaper([] {
        std::this_thread::sleep_for(std::chrono::milliseconds(40));
        std::lock_guard first(statistics);
        std::lock_guard second(sessions); // RACE!(a)
    });
    auto login = std::async(std::launch::async, [] {
        std::lock_guard first(sessions);
        std::lock_guard second(statistics); // RACE!(a)
    });
    if (login.wait_for(std::chrono::seconds(20)) == std::future_status::timeout) {
        std::fputs("the login timed out\n", stderr);
        std::abort();
    }
    reaper.join();
}
