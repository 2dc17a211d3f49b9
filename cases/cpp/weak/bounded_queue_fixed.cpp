//@ expect: none
//@ flags: -std=c++20
// A bounded queue with a turn in each cell.
#include <atomic>
#include <cassert>
#include <thread>

struct Cell {
    std::atomic<int> turn, value;
} cells[2];

void push(int position) {
    Cell &cell = cells[position % 2];
    while (cell.turn.load(std::memory_order_acquire) != position / 2 * 2) std::this_thread::yield();
    cell.value.store(position + 1, std::memory_order_relaxed);
    cell.turn.fetch_add(1, std::memory_order_release);
}

void pop(int position) {
    Cell &cell = cells[position % 2];
    while (cell.turn.load(std::memory_order_acquire) != position / 2 * 2 + 1) std::this_thread::yield();
    assert(cell.value.load(std::memory_order_relaxed) == position + 1);
    cell.turn.fetch_add(1, std::memory_order_release);
}

int main() {
    std::jthread producer([] {
        for (int i = 0; i < 3; i++) push(i);
    });
    for (int i = 0; i < 3; i++) pop(i);
}
