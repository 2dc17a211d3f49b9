// A semaphore that is made of an atomic word serves as a signal.
#include <atomic>
#include <semaphore>
#include <thread>
struct Worker {
    std::binary_semaphore wake{0};
    std::atomic<bool> stop{false};
    std::atomic<int> rounds{0};
};
int main() {
    Worker w;
    std::thread t([&] {
        do {
            w.wake.acquire();
            w.rounds++;
        } while (!w.stop);
    });
    // The wake-up comes before the flag.
    w.wake.release();
    w.stop = true;
    t.join();
}
