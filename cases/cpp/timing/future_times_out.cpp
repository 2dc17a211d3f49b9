//@ expect: timing(300)
// A timed wait expires only if the worker stalls for all of it.
#include <chrono>
#include <future>
#include <stdexcept>
#include <thread>

int main() {
    std::promise<int> promise;
    auto future = promise.get_future();
    std::thread worker([&] { promise.set_value(42); });
    bool is_ready = future.wait_for(std::chrono::milliseconds(300)) == std::future_status::ready;
    worker.join();
    if (!is_ready)
        throw std::runtime_error("no result");
}
