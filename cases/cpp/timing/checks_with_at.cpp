//@ expect: timing(80)
// The test sleeps, and reads the result with `at`. That exception is its check.
#include <chrono>
#include <mutex>
#include <thread>
#include <vector>

int main() {
    std::mutex lock;
    std::vector<int> results;
    std::thread worker([&] {
        std::lock_guard hold(lock);
        results.push_back(0);
    });
    std::this_thread::sleep_for(std::chrono::milliseconds(80));
    lock.lock();
    int status = results.at(0);
    lock.unlock();
    worker.join();
    return status;
}
