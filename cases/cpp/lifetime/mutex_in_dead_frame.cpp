//@ expect: misuse
// A mutex on a stack is locked after its function has returned. That is no deadlock.
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>

struct Receipt {
    std::mutex m;
    std::condition_variable cv;
    std::atomic<bool> there{false};
};

static std::thread courier;

__attribute__((noinline)) static void send_and_wait() {
    Receipt receipt;
    courier = std::thread([&receipt] {
        receipt.there = true; // from here on the sender may return
        std::lock_guard<std::mutex> hold(receipt.m);
        receipt.cv.notify_all();
    });
    std::unique_lock<std::mutex> hold(receipt.m);
    receipt.cv.wait(hold, [&] { return receipt.there.load(); });
}

int main() {
    send_and_wait();
    courier.join();
}
