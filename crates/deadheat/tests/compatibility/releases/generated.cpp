// A generated test with a lost update. Its finding is recorded with each release.
#include <atomic>
#include <deadheat_api.hpp>

int main() {
    deadheat::Test([] { return std::atomic<int>(0); })
        .op("increment", [](std::atomic<int> &count) { count.store(count.load() + 1); })
        .op("get", [](std::atomic<int> &count) { return count.load(); })
        .run();
}
