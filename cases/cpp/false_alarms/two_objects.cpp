//@ expect: none
//@ stages: scan
// Two objects of one class go through one method, each in a thread of its own.
#include <thread>

struct Counter {
    __attribute__((noinline)) void add() { count++; }
    int count = 0;
};
Counter left, right;

int main() {
    std::thread a([] { left.add(); });
    std::thread b([] { right.add(); });
    a.join();
    b.join();
    return left.count + right.count != 2;
}
