//@ expect: order
// A session clears its callback after 300 ms, and a late close calls it. That exception is no check of the test.
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

class Session {
    std::mutex lock;
    std::condition_variable answered;
    std::function<void()> on_close = [] {};
    bool closed = false;
    std::thread reader{[this] {
        std::unique_lock hold(lock);
        answered.wait_for(hold, std::chrono::milliseconds(300), [this] { return closed; });
        on_close = nullptr;
    }};

public:
    void close() {
        std::lock_guard hold(lock);
        on_close();
        closed = true;
        answered.notify_one();
    }
    ~Session() { reader.join(); }
};

int main() {
    Session session;
    session.close();
}
