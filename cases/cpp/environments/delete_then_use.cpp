//@ expect: harmful(use-after-free)
#include <atomic>
#include <thread>
struct Block { long words[8]; };
std::atomic<Block *> shared;
volatile long sink;
int main() {
    shared = new Block{};
    std::thread reader([] {
        if (Block *block = shared.load())
            sink = block->words[3]; // RACE!(block)
    });
    std::thread deleter([] {
        delete shared.exchange(nullptr); // RACE!(block)
    });
    reader.join();
    deleter.join();
}
