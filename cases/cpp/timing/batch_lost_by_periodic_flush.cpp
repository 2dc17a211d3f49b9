//@ expect: atomicity
// A writer copies the buffer every 50 ms and clears it later. The test stops the writer before it counts the lines.
#include <cassert>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <vector>

int main() {
    std::mutex lock;
    std::condition_variable stopped;
    std::vector<int> buffer, file;
    bool stop = false;
    std::thread writer([&] {
        std::unique_lock hold(lock);
        while (!stopped.wait_for(hold, std::chrono::milliseconds(50), [&] { return stop; })) {
            std::vector<int> batch = buffer;
            hold.unlock();
            file.insert(file.end(), batch.begin(), batch.end());
            hold.lock();
            buffer.clear();
        }
    });
    for (int line = 0; line < 2; line++) {
        std::this_thread::sleep_for(std::chrono::milliseconds(35));
        std::lock_guard hold(lock);
        buffer.push_back(line);
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    {
        std::lock_guard hold(lock);
        buffer.push_back(2);
        stop = true;
    }
    stopped.notify_one();
    writer.join();
    assert(file.size() + buffer.size() == 3);
}
