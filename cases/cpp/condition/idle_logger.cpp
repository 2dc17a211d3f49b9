//@ expect: none
// Work in the main thread, beside a logger thread that gets no message.
#include <cassert>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <deque>
#include <mutex>
#include <string>
#include <thread>

class Logger {
    std::mutex guard;
    std::condition_variable changed;
    std::deque<std::string> lines;
    bool stopping = false;
    std::thread writer{[this] { run(); }};

    void run() {
        std::unique_lock lock(guard);
        while (!stopping) {
            changed.wait_for(lock, std::chrono::milliseconds(100));
            for (; !lines.empty(); lines.pop_front())
                std::puts(lines.front().c_str());
        }
    }

public:
    ~Logger() {
        {
            std::lock_guard lock(guard);
            stopping = true;
        }
        changed.notify_one();
        writer.join();
    }
};

int main() {
    Logger logger;
    // The test takes a few milliseconds, and shares nothing with the logger.
    for (int i = 0; i < 120000; i++)
        assert(std::stoi(std::to_string(i)) == i);
}
