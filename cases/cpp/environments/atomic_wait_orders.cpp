//@ expect: none
//@ flags: -std=c++20
// The libstdc++ of GCC 16 makes the loads of these waits inside the shared library. That of GCC 10 has neither.
#include <atomic>
#include <cassert>
#include <thread>
#if __cpp_lib_atomic_wait
#include <latch>
#include <semaphore>
int first, second, third;
std::atomic<int> ready;
std::latch arrived(1);
std::binary_semaphore posted(0);
int main() {
    std::thread worker([] {
        first = 1, ready = 1, ready.notify_one();
        second = 1, arrived.count_down();
        third = 1, posted.release();
    });
    ready.wait(0);
    assert(first);
    arrived.wait();
    assert(second);
    if (posted.try_acquire_for(std::chrono::seconds(100)))
        assert(third);
    worker.join();
}
#else
int main() {}
#endif
