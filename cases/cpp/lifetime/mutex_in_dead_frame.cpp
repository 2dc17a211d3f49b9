//@ expect: misuse
// A mutex on a stack is locked after its function has returned. That is no deadlock.
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>

struct Receipt { // CAN(hunt:a) CAN(hunt:b) the receipt is gone
    std::mutex m;
    std::condition_variable cv;
    std::atomic<bool> there{false};
};

static std::thread courier;

__attribute__((noinline)) static void send_and_wait() {
    Receipt receipt;
    courier = std::thread([&receipt] {
        receipt.there = true;
        std::lock_guard<std::mutex> hold(receipt.m); // CAN(hunt:a) CAN(hunt:c) the receipt is gone
        receipt.cv.notify_all(); // CAN(hunt:b) CAN(hunt:d) the receipt is gone
    }); // CAN(hunt:e) the receipt is gone
    std::unique_lock<std::mutex> hold(receipt.m);
    receipt.cv.wait(hold, [&] { return receipt.there.load(); });
} // CAN(hunt:c) CAN(hunt:d) CAN(hunt:e) the receipt is gone

int main() {
    send_and_wait();
    courier.join();
}
