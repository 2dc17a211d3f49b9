//@ expect: none
//@ verdict: exhaustive
//@ effort: exhaustive
// A bounded queue with condition variables and two consumers, shared through a shared_ptr.
#include <cassert>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>

struct Queue {
    std::mutex mutex;
    std::condition_variable not_empty, not_full;
    std::deque<int> items;

    void push(int item) {
        std::unique_lock lock(mutex);
        not_full.wait(lock, [&] { return items.empty(); });
        items.push_back(item);
        not_empty.notify_one();
    }

    int pop() {
        std::unique_lock lock(mutex);
        not_empty.wait(lock, [&] { return !items.empty(); });
        assert(!items.empty());
        int item = items.front();
        items.pop_front();
        not_full.notify_one();
        return item;
    }
};

int main() {
    auto queue = std::make_shared<Queue>();
    int first = 0, second = 0;
    std::thread one([queue, &first] { first = queue->pop(); }), two([queue, &second] { second = queue->pop(); });
    queue->push(1);
    queue->push(2);
    one.join();
    two.join();
    assert(first + second == 3);
}
