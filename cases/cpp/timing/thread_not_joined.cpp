//@ expect: timing(300)
// The exception destroys a thread that is not joined, which aborts before anything can print it.
#include <chrono>
#include <future>
#include <stdexcept>
#include <thread>

int main() try {
    std::promise<int> promise;
    auto future = promise.get_future();
    std::thread worker([&] { promise.set_value(42); });
    if (future.wait_for(std::chrono::milliseconds(300)) != std::future_status::ready)
        throw std::runtime_error("no result");
    worker.join();
} catch (const std::exception &) {
    return 1;
}
