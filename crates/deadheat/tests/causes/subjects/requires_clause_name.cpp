#include <concepts>
#include <thread>

template <typename T>
    requires std::integral<T>
[[gnu::noinline]] void add_twice(T &sum) {
    auto add = [&sum]() __attribute__((noinline)) { sum++; };
    // The bug: nothing orders the two calls.
    std::thread other(add);
    add();
    other.join();
}

long sum;

int main() {
    add_twice(sum);
}
