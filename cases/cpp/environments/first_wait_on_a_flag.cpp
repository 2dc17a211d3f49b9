//@ expect: none
//@ flags: -std=c++20
// Two threads make the first waits of the program, so either may initialise the table of waiters in libstdc++ 16.
#include <atomic>
#include <thread>
#if __cpp_lib_atomic_wait
std::atomic<bool> open;
int main() {
    auto pass = [] { open.wait(false); };
    std::thread first(pass), second(pass);
    open = true, open.notify_all();
    first.join(), second.join();
}
#else
int main() {}
#endif
