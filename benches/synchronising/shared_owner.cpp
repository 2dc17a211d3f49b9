// Four threads copy and drop one shared_ptr, and allocate a small string each time.
#include <cassert>
#include <memory>
#include <string>
#include <thread>
#include <vector>
int main() {
    auto config = std::make_shared<std::string>(40, 'x');
    std::vector<std::thread> threads;
    for (int t = 0; t < 4; t++)
        threads.emplace_back([&] {
            for (int i = 0; i < 300000; i++) { auto mine = config; std::string copy = *mine; assert(copy.size() == 40); }
        });
    for (auto &t : threads) t.join();
}
