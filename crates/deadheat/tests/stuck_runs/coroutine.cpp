#include <atomic>
#include <coroutine>
#include <semaphore>
#include <thread>

struct Task {
    struct promise_type {
        Task get_return_object() { return {}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() {}
        void unhandled_exception() {}
    };
};

struct Event {
    std::atomic<bool> is_set{false};
    std::atomic<void *> waiter{nullptr};
    bool await_ready() { return is_set; }
    void await_suspend(std::coroutine_handle<> handle) { waiter = handle.address(); }
    void await_resume() {}
    void set() {
        is_set = true;
        if (void *address = waiter.exchange(nullptr)) std::coroutine_handle<>::from_address(address).resume();
    }
} event;
std::binary_semaphore done{0};

Task consume() {
    co_await event; // STUCK
    done.release();
}

int main() {
    std::jthread producer([] { event.set(); });
    consume();
    done.acquire();
}
