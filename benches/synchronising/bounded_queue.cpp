// Two producers and two consumers pass heap messages through a bounded queue with condition variables.
#include <cassert>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>
std::mutex m; std::condition_variable has_room, has_item; std::deque<std::unique_ptr<long>> queue;
constexpr long N = 150000;
void produce() {
    for (long i = 0; i < N; i++) {
        auto item = std::make_unique<long>(i);
        std::unique_lock l(m); has_room.wait(l, [] { return queue.size() < 64; });
        queue.push_back(std::move(item)); has_item.notify_one();
    }
}
void consume(long *sum) {
    for (long i = 0; i < N; i++) {
        std::unique_lock l(m); has_item.wait(l, [] { return !queue.empty(); });
        auto item = std::move(queue.front()); queue.pop_front(); has_room.notify_one(); l.unlock();
        *sum += *item;
    }
}
int main() {
    long a = 0, b = 0;
    std::thread t[] = {std::thread(produce), std::thread(produce), std::thread(consume, &a), std::thread(consume, &b)};
    for (auto &x : t) x.join();
    assert(a + b == N * (N - 1));
}
