//@ expect: none
// A missed notification only delays a message until the next flush, and no thread waits for that. The shutdown cannot be missed.
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
using namespace std::chrono_literals;

static std::mutex mutex;
static std::condition_variable changed;
static int buffered, written;
static bool is_closed;

static void flush_periodically() {
    std::unique_lock lock(mutex);
    while (!is_closed) {
        changed.wait_for(lock, 1s);
        written += buffered;
        buffered = 0;
    }
}

static void log_message() {
    std::lock_guard lock(mutex);
    buffered++;
    changed.notify_one();
}

int main() {
    std::thread flusher(flush_periodically);
    log_message();
    std::this_thread::sleep_for(1200ms);
    log_message();
    {
        std::lock_guard lock(mutex);
        is_closed = true;
    }
    changed.notify_one();
    flusher.join();
}
