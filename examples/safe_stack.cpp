// A stack of array indices by compare-and-exchange, after Vyukov's SafeStack: `pop` takes an element by writing -1 over its
// link. An element that was popped and pushed back meanwhile (ABA) can be had by two threads; that takes three threads and
// eight preemptions at the least. A hunt brings it about by letting changes come late (docs/figures.md).
//
//     deadheat c++ -g -O1 safe_stack.cpp -o safe_stack && deadheat hunt --budget 5m ./safe_stack
#include <atomic>
#include <cassert>
#include <pthread.h>

constexpr int Threads = 3;
struct Item {
    std::atomic<int> next;
    // Atomic: of a plain one the compiler would take it that nobody else writes it, and leave out the check.
    std::atomic<int> owner;
};
Item items[Threads];
std::atomic<int> head{0}, count{Threads};

static int pop() {
    while (count.load() > 1) {
        int first = head.load();
        int second = items[first].next.exchange(-1);
        if (second < 0)
            continue;
        int expected = first;
        if (head.compare_exchange_strong(expected, second)) {
            count.fetch_sub(1);
            return first;
        }
        items[first].next.exchange(second);
    }
    return -1;
}

static void push(int item) {
    int first = head.load();
    do
        items[item].next.store(first);
    while (!head.compare_exchange_strong(first, item));
    count.fetch_add(1);
}

static void *work(void *number) {
    for (int round = 0; round < 4; round++) {
        int item;
        while ((item = pop()) < 0)
            ;
        items[item].owner.store((int)(long)number, std::memory_order_relaxed);
        assert(items[item].owner.load(std::memory_order_relaxed) == (int)(long)number);
        push(item);
    }
    return nullptr;
}

int main() {
    pthread_t threads[Threads];
    for (int i = 0; i < Threads; i++)
        items[i].next = i + 1 < Threads ? i + 1 : -1;
    for (long i = 0; i < Threads; i++)
        pthread_create(&threads[i], nullptr, work, (void *)i);
    for (pthread_t thread : threads)
        pthread_join(thread, nullptr);
}
