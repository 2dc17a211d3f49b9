// Two coroutines take two async locks in opposite orders.
#include <coroutine>
#include <deque>
#include <mutex>
#include <semaphore>
#include <thread>
#include <utility>

struct AsyncMutex {
    std::mutex guard;
    bool is_held = false;
    std::deque<std::coroutine_handle<>> waiters;

    bool await_ready() { return false; }
    bool await_suspend(std::coroutine_handle<> waiter) {
        std::lock_guard<std::mutex> lock(guard);
        if (is_held) waiters.push_back(waiter);
        return std::exchange(is_held, true);
    }
    void await_resume() {}
    void unlock() {
        std::unique_lock<std::mutex> lock(guard);
        is_held = !waiters.empty();
        if (!is_held) return;
        auto next = waiters.front();
        waiters.pop_front();
        lock.unlock();
        next.resume();
    }
};

struct Task {
    struct promise_type {
        Task get_return_object() { return {}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() {}
        void unhandled_exception() {}
    };
};

AsyncMutex savings, checking;
std::counting_semaphore<> finished(0);

Task transfer(AsyncMutex &from, AsyncMutex &to) {
    co_await from;
    co_await to;
    to.unlock();
    from.unlock();
    finished.release();
}

int main() {
    std::jthread one([] { transfer(savings, checking); });
    std::jthread other([] { transfer(checking, savings); });
    finished.acquire();
    finished.acquire();
}
