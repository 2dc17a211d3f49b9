// A test that fails now and then, and has no data race. docs/flaky.md finds out why.
#include <atomic>
#include <cstdio>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

class Jobs {
    std::mutex mutex;
    std::deque<std::function<void()>> queue;
    int unfinished = 0;

public:
    void post(std::function<void()> job) {
        std::lock_guard<std::mutex> lock(mutex);
        queue.push_back(job);
        unfinished++;
    }

    void run_all() {
        std::unique_lock<std::mutex> lock(mutex);
        while (!queue.empty()) {
            auto job = queue.front();
            queue.pop_front();
            lock.unlock();
            job();
            lock.lock();
            unfinished--;
        }
    }

    bool is_idle() {
        std::lock_guard<std::mutex> lock(mutex);
        return queue.empty();
    }
};

int main() {
    Jobs jobs;
    std::atomic<int> done{0};
    for (int i = 0; i < 3; i++) jobs.post([&] { done++; });
    std::thread worker([&] { jobs.run_all(); });
    while (!jobs.is_idle()) std::this_thread::yield();
    int seen = done;
    worker.join();
    if (seen != 3) std::fprintf(stderr, "FAILED: expected 3 jobs, got %d\n", seen);
    return seen != 3;
}
