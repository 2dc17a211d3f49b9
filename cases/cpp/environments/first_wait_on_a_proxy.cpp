//@ expect: none
//@ flags: -std=c++20
// The libstdc++ of GCC 16 waits for a type of this size through a counter of its own. The first wait initialises that table.
#include <atomic>
#include <thread>
#if __cpp_lib_atomic_wait
std::atomic<short> stage;
int main() {
    std::thread worker([] {
        stage.store(1, std::memory_order_release), stage.notify_all();
        stage.wait(1, std::memory_order_acquire);
    });
    stage.wait(0, std::memory_order_acquire);
    stage.store(2, std::memory_order_release), stage.notify_all();
    worker.join();
}
#else
int main() {}
#endif
