//@ expect: none
//@ flags: -std=c++20
// The library shares a cache between private regular expressions, and orders these uses inside its precompiled code.
#include <atomic>
#include <future>
#include <memory>
#include <mutex>
#include <regex>
#include <thread>

static std::atomic<std::shared_ptr<int>> latest{std::make_shared<int>(0)};
static std::once_flag once;
static int attempts;

static void work(std::promise<int> done, int *result) {
    *result = std::regex_match("a1", std::regex("[a-z]\\d")) + *latest.load();
    latest = std::make_shared<int>(1);
    try {
        std::call_once(once, [] { throw ++attempts; });
    } catch (int) {
    }
    done.set_value_at_thread_exit(0);
}

int main() {
    int results[2];
    std::promise<int> first, second;
    auto futures = std::pair(first.get_future(), second.get_future());
    std::jthread a(work, std::move(first), &results[0]), b(work, std::move(second), &results[1]);
    return futures.first.get() + futures.second.get() + !results[0] + !results[1];
}
