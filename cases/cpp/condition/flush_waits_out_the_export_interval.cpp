//@ expect: lost-wakeup
// The exporter tests its flag outside the lock. A flush that comes just then is served only at the next export, five seconds later.
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
using namespace std::chrono_literals;

static std::mutex wake_lock, done_lock;
static std::condition_variable wake, done;
static std::atomic<bool> is_requested;
static bool is_flushed;

static void export_spans() {
    while (!is_requested) {
        std::unique_lock lock(wake_lock);
        wake.wait_for(lock, 5s);
    }
    std::lock_guard lock(done_lock);
    is_flushed = true;
    done.notify_one();
}

int main() {
    std::thread exporter(export_spans);
    std::this_thread::sleep_for(1ms);
    is_requested = true;
    wake.notify_one();
    {
        std::unique_lock lock(done_lock);
        done.wait_for(lock, 60s, [] { return is_flushed; });
    }
    exporter.join();
}
