// A stop flag against a parked flag needs seq_cst at three accesses, and at no other.
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>

__attribute__((noinline)) int measure() { return int(std::thread::hardware_concurrency() * 0 + 4); }
__attribute__((noinline)) int patience() { static const int rounds = measure(); return rounds; }

struct Crew {
    struct Seat {
        std::atomic<bool> parked{false};
        std::mutex m;
        std::condition_variable c;
        bool rung = false;
    } seats[2];
    std::atomic<bool> leaving{false}, busy{false};
    std::atomic<int> idle{0};
    int inbox = 0;

    bool poll() {
        while (busy.exchange(true, std::memory_order_acquire)) std::this_thread::yield();
        bool any = inbox > 0;
        busy.store(false, std::memory_order_release);
        return any;
    }
    void work(Seat &seat) {
        for (int i = 0; i < 8 * patience(); ++i)
            if (poll() || leaving.load(std::memory_order_relaxed)) return;
        seat.parked.store(true, std::memory_order_relaxed);
        idle.fetch_add(patience());
        if (poll() || leaving.load(std::memory_order_relaxed)) return;
        std::unique_lock<std::mutex> hold(seat.m);
        seat.c.wait(hold, [&] { return seat.rung; });
    }
    void dismiss() {
        leaving.store(true, std::memory_order_relaxed);
        for (Seat &seat : seats)
            if (seat.parked.load()) {
                std::lock_guard<std::mutex> hold(seat.m);
                seat.rung = true;
                seat.c.notify_one();
            }
    }
};

int main() {
    Crew crew;
    std::thread a([&] { crew.work(crew.seats[0]); }), b([&] { crew.work(crew.seats[1]); });
    crew.dismiss();
    a.join();
    b.join();
}
