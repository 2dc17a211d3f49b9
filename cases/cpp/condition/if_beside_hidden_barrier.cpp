//@ expect: order
//@ frontends: gcc clang
// A worker takes a job after one wait. The program has a barrier that ThreadSanitizer's instrumentation does not show.
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

std::mutex lock;
std::condition_variable added;
std::deque<int> jobs;

int main() {
    __builtin_ia32_mfence();
    std::thread worker([] {
        for (int round = 0; round < 3; round++) {
            std::unique_lock<std::mutex> held(lock);
            if (jobs.empty())
                added.wait(held);
            jobs.at(0)++;
            jobs.pop_front();
        }
    });
    for (int job = 0; job < 3; job++) {
        std::this_thread::yield();
        std::lock_guard<std::mutex> held(lock);
        jobs.push_back(job);
        added.notify_one();
    }
    worker.join();
}
