// One bug of each kind, chosen by the argument.
#include <atomic>
#include <cassert>
#include <concepts>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

using namespace std::chrono_literals;

struct Account {
    std::mutex mutex;
    long balance = 10;
    long get() {
        std::lock_guard guard(mutex);
        return balance;
    }
    void withdraw(long amount) {
        if (get() < amount) return;
        std::lock_guard guard(mutex);
        balance -= amount;
    }
};

static void transfer(Account &from, Account &to) {
    std::lock_guard first(from.mutex);
    std::lock_guard second(to.mutex);
    from.balance--, to.balance++;
}

static std::map<int, int> table;
static std::mutex gate;
static std::condition_variable changed;
static std::atomic<int> ready, data;
static std::atomic<int *> shared;

template <std::integral Key> __attribute__((noinline)) bool remember(Key key) {
    return table.emplace(key, 0).second;
}

static void wake() {
    ready = 1;
    changed.notify_one();
}

static void await() {
    std::unique_lock guard(gate);
    changed.wait(guard, [] { return ready == 1; });
}

static void publish() { shared = new int; }

static void check() {
    std::this_thread::sleep_for(10ms);
    assert(shared != nullptr);
}

static void use() {
    std::this_thread::sleep_for(10ms);
    *shared = 1;
}

static void send_data() {
    data.store(7, std::memory_order_relaxed);
    ready.store(1, std::memory_order_release);
}

static void receive_data() {
    if (ready.load(std::memory_order_relaxed))
        assert(data.load(std::memory_order_relaxed) == 7);
}

static void unlock_twice() {
    std::lock_guard guard(gate);
    gate.unlock();
}

static void beat() {
    for (;;) std::this_thread::sleep_for(1ms);
}

int main(int argc, char **argv) {
    const std::string kind = argv[argc - 1];
    auto a = std::make_unique<Account>(), b = std::make_unique<Account>();
    if (kind == "hang") std::thread(beat).detach();
    if (kind == "data-race") {
        std::jthread one([] { remember(1); });
        std::jthread other([] { ready = table.size(); });
    }
    if (kind == "atomicity-violation") std::jthread one([&] { a->withdraw(8); }), other([&] { a->withdraw(8); });
    if (kind == "deadlock") std::jthread one([&] { transfer(*a, *b); }), other([&] { transfer(*b, *a); });
    if (kind == "lost-wakeup" || kind == "hang") std::jthread one(wake), other(await);
    if (kind == "order-violation") std::jthread one(publish), other(check);
    if (kind == "crash") std::jthread one(publish), other(use);
    if (kind == "stale-read") std::jthread one(send_data), other(receive_data);
    if (kind == "sync-misuse") std::jthread one(publish), other(unlock_twice);
    assert(a->get() >= 0);
}
