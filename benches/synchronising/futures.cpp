// Three workers run packaged tasks from a queue, and the main thread waits for their futures in batches.
#include <cassert>
#include <condition_variable>
#include <future>
#include <mutex>
#include <queue>
#include <vector>
std::mutex m; std::condition_variable ready; std::queue<std::packaged_task<long()>> tasks; bool stopping;
void work() {
    for (;;) {
        std::unique_lock l(m); ready.wait(l, [] { return stopping || !tasks.empty(); });
        if (tasks.empty()) return;
        auto task = std::move(tasks.front()); tasks.pop(); l.unlock();
        task();
    }
}
int main() {
    std::thread workers[] = {std::thread(work), std::thread(work), std::thread(work)};
    for (int batch = 0; batch < 1000; batch++) {
        std::vector<std::future<long>> results;
        for (long i = 0; i < 100; i++) {
            std::packaged_task<long()> task([i] { return i * i; });
            results.push_back(task.get_future());
            { std::lock_guard l(m); tasks.push(std::move(task)); }
            ready.notify_one();
        }
        for (long i = 0; i < 100; i++) { long result = results[i].get(); assert(result == i * i); }
    }
    { std::lock_guard l(m); stopping = true; }
    ready.notify_all();
    for (auto &worker : workers) worker.join();
}
