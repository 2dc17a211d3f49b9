//@ expect: none
// The flag is set under the lock, while another thread keeps waking every 50 ms.
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <thread>

static std::mutex work_lock, beat_lock;
static std::condition_variable work_came, beat_stops;
static std::atomic<bool> go{false};
static bool stopping;

int main() {
    std::thread heartbeat([] {
        std::unique_lock<std::mutex> hold(beat_lock);
        for (long beat = 0; !beat_stops.wait_for(hold, std::chrono::milliseconds(50), [] { return stopping; }); beat++)
            std::fprintf(stderr, "alive %ld\n", beat);
    });
    std::thread worker([] {
        std::unique_lock<std::mutex> hold(work_lock);
        work_came.wait(hold, [] { return go.load(); });
    });
    work_lock.lock();
    go = true;
    work_lock.unlock();
    work_came.notify_one();
    worker.join();
    {
        std::lock_guard<std::mutex> hold(beat_lock);
        stopping = true;
    }
    beat_stops.notify_one();
    heartbeat.join();
}
