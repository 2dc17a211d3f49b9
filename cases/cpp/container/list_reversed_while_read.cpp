//@ expect: real
// libstdc++ reverses a list in precompiled code.
#include <list>
#include <thread>

static std::list<int> numbers{1, 2, 3};
static volatile bool is_empty;

int main() {
    std::thread reverser([] {
        numbers.reverse(); // RACE!(header)
    });
    is_empty = numbers.empty(); // RACE!(header)
    reverser.join();
}
