// The suite `Correct` uses each method of the header. Each test of `Faulty` has one bug, and no data race.
#include <deadheat_api.hpp>
#include <gtest/gtest.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <future>
#include <map>
#include <mutex>
#include <shared_mutex>

using deadheat::Payload;

class Queue {
public:
    void push(Payload item) {
        const std::lock_guard lock(mutex_);
        items_.push_back(std::move(item));
        filled_.notify_one();
    }

    Payload pop() {
        std::unique_lock lock(mutex_);
        filled_.wait(lock, [&] { return !items_.empty(); });
        return take();
    }

    /// It fails while another thread has the lock.
    std::optional<Payload> try_pop() {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        return lock && !items_.empty() ? std::optional(take()) : std::nullopt;
    }

    std::size_t size() const noexcept {
        const std::lock_guard lock(mutex_);
        return items_.size();
    }

private:
    Payload take() {
        Payload item = std::move(items_.front());
        items_.pop_front();
        return item;
    }

    mutable std::mutex mutex_;
    std::condition_variable filled_;
    std::deque<Payload> items_;
};

TEST(Correct, Queue) {
    deadheat::Test([] { return Queue(); })
        .op("push", &Queue::push)
        .op("pop", [](auto& queue) { return queue.pop(); })
        .op("try_pop", [](Queue& queue) { return queue.try_pop(); })
        .op("size", &Queue::size)
        .may_fail("try_pop", "nullopt")
        .invariant("short", [](const Queue& queue) { return queue.size() < 100; })
        .scenario("[push(1)] push(2), pop() | try_pop() [size()]")
        .run();
}

TEST(Correct, Handles) {
    deadheat::Pair([] {
        const auto queue = std::make_shared<Queue>();
        return std::pair(queue, queue);
    })
        .first("sender", [](auto sender) {
            sender.cloneable().op("push", [](auto& queue, const Payload& item) { queue->push(item); });
        })
        .second("receiver", [](auto receiver) {
            receiver.consume("pop", [](auto queue) { return queue->pop(); })
                .handle("observer", [](auto& queue) { return std::weak_ptr(queue); }, [](auto observer) {
                    observer.op("expired", [](const auto& queue) { return queue.expired(); });
                });
        })
        .scenario("sender.push(1), sender.drop() | sender.clone(), sender.push(2) | receiver.pop()")
        .scenario("observer.expired() | receiver.drop()")
        .run();
}

struct Table {
    std::shared_mutex mutex;
    std::map<int, std::string> entries;
};

template <class Lock>
struct Locked {
    explicit operator bool() const { return lock.owns_lock(); }

    Lock lock;
    std::map<int, std::string>& entries;
};

TEST(Correct, Guards) {
    using Writer = Locked<std::lock_guard<std::shared_mutex>>;
    using Reader = Locked<std::shared_lock<std::shared_mutex>>;
    deadheat::Test([] { return Table(); })
        .guard("write", [](auto& table) { return Writer{std::lock_guard(table.mutex), table.entries}; }, [](auto guard) {
            guard.op("set", [](auto& writer, int key, std::string value) { writer.entries[key] = value; });
        })
        .try_guard("read", [](auto& table) { return Reader{{table.mutex, std::try_to_lock}, table.entries}; }, [](auto guard) {
            guard.op("all", [](auto& reader) { return reader.entries; })
                .consume("at", [](auto& reader, int key) { return reader.entries.at(key); });
        })
        .may_fail("read", "false")
        .scenario("write(), write.set(1, 2), write.drop() | read(), read.all(), read.at(1)")
        .run();
}

TEST(Correct, Futures) {
    deadheat::Pair([] {
        std::promise<Payload> promise;
        auto future = promise.get_future();
        return std::pair(std::move(promise), std::move(future));
    })
        .first("promise", [](auto promise) {
            promise.op("set", [](auto& self, Payload item) { self.set_value(std::move(item)); });
        })
        .second("future", [](auto future) { future.consume_future("get", [](auto self) { return self; }); })
        .scenario("promise.set(1), promise.set(2) | future.get()")
        .scenario("promise.drop() | future.get.start(), future.get.poll(), future.get.await()")
        .run();
}

TEST(Correct, Model) {
    deadheat::Test([] { return Queue(); })
        .op("push", &Queue::push)
        .op("size", &Queue::size)
        .future("later", [](auto& queue) { return std::async(std::launch::deferred, [&] { return queue.size(); }); })
        .model([] { return std::size_t(0); }, [](auto model) {
            model.op("push", [](auto& size, Payload) { ++size; }).op("size", [](auto& size) { return size; });
        })
        .ignore_result("later")
        .may_leak()
        .scenario("push(1), later() | size() [size()]")
        .run();
}

/// Two increments can read the same value.
TEST(Faulty, WrongResult) {
    deadheat::Test([] { return std::atomic<int>(0); })
        .op("increment", [](auto& counter) { counter = counter + 1; })
        .op("get", [](auto& counter) { return counter.load(); })
        .run();
}

/// A sample is counted before it is stored. The search first shows that by a stale read, but x86-64 can show it too.
struct Sample {
    void put() {
        count.fetch_add(1, std::memory_order_relaxed);
        value.store(1, std::memory_order_relaxed);
        total.fetch_add(1, std::memory_order_relaxed);
    }

    int take() {
        int counted = count.load(std::memory_order_relaxed);
        static_cast<void>(total.load(std::memory_order_relaxed));
        int result = counted ? value.load(std::memory_order_relaxed) : -1;
        count.store(0, std::memory_order_relaxed);
        return result;
    }

    std::atomic<int> count{0}, value{0}, total{0};
};

TEST(Faulty, MissingSample) {
    deadheat::Test([] { return Sample(); })
        .op("put", [](auto& sample) { sample.put(); })
        .op("take", [](auto& sample) { return sample.take(); })
        .run();
}

/// `set` does not take the lock, so it can notify between the waiter's check and its wait.
struct Event {
    void set() {
        is_set = true;
        changed.notify_all();
    }

    void wait() {
        std::unique_lock lock(mutex);
        while (!is_set) changed.wait(lock);
    }

    std::atomic<bool> is_set{false};
    std::mutex mutex;
    std::condition_variable changed;
};

TEST(Faulty, LostWakeUp) {
    deadheat::Test([] { return Event(); })
        .op("set", &Event::set)
        .op("wait", &Event::wait)
        .run();
}

/// Two calls of `fill` can both find it empty.
struct Cell {
    ~Cell() { delete item.load(); }

    void fill(Payload value) {
        if (!item) item = new Payload(std::move(value));
    }

    std::atomic<Payload*> item{nullptr};
};

TEST(Faulty, Leak) {
    deadheat::Test([] { return Cell(); })
        .op("fill", &Cell::fill)
        .run();
}

/// `clear` checks for an item before it takes the lock.
struct Slot {
    Slot() : item(1) {}
    ~Slot() { clear(); }

    void clear() {
        if (!is_full) return;
        const std::lock_guard lock(mutex);
        item.~Payload();
        is_full = false;
    }

    union {
        Payload item;
    };
    std::atomic<bool> is_full{true};
    std::mutex mutex;
};

TEST(Faulty, DoubleDestruction) {
    deadheat::Test([] { return Slot(); })
        .op("clear", &Slot::clear)
        .run();
}

/// This and the next test fail under every schedule.
TEST(Faulty, WrongModel) {
    deadheat::Test([] { return std::atomic<int>(0); })
        .op("add", [](auto& counter, int amount) { return counter += amount; })
        .model([] { return 0; }, [](auto model) { model.op("add", [](auto& sum, int amount) { return sum -= amount; }); })
        .run();
}

TEST(Faulty, BrokenInvariant) {
    deadheat::Test([] { return std::atomic<int>(0); })
        .op("increment", [](auto& counter) { ++counter; })
        .invariant("small", [](auto& counter) { return counter < 2; })
        .run();
}

/// Items and permits are both counted.
struct Count {
    void add(bool wakes) {
        std::lock_guard lock(mutex);
        if (++value == 1 || wakes) changed.notify_one();
    }

    bool take() {
        std::unique_lock lock(mutex);
        changed.wait(lock, [&] { return value > 0 || is_closed; });
        return value > 0 && value--;
    }

    void close() {
        std::lock_guard lock(mutex);
        is_closed = true;
        changed.notify_one();
    }

    int value;
    bool is_closed = false;
    std::mutex mutex{};
    std::condition_variable changed{};
};

TEST(Faulty, WakesOneWaiter) {
    deadheat::Test([] { return Count{0}; }).op("take", &Count::take).op("close", &Count::close).run();
}

TEST(Faulty, TwoPermits) {
    const auto acquire = [](Count& count) {
        count.take();
        return std::unique_ptr<Count, void (*)(Count*)>(&count, [](Count* own) { own->add(false); });
    };
    deadheat::Test([] { return Count{2}; }).guard("acquire", acquire, [](auto) {}).run();
}

/// Its size is not atomic. Without a limit, it also loses updates.
struct Tally {
    int add() {
        ++started;
        int old = finished;
        if (has_limit) return finished++;
        finished = old + 1;
        return old;
    }

    bool has_limit;
    std::atomic<int> started{0}, finished{0};
};

TEST(Faulty, TwoCauses) {
    deadheat::Test([] { return Tally{true}; })
        .constructor("unlimited", [] { return Tally{false}; })
        .op("add", &Tally::add)
        .op("is_busy", [](Tally& tally) { return tally.finished < tally.started ? 1 : 0; })
        .run();
}

/// A thread's number is free again when the thread has ended.
struct ThreadNumber {
    ThreadNumber() {
        while (is_used[value].exchange(true)) ++value;
    }
    ~ThreadNumber() { is_used[value] = false; }

    static inline std::atomic<bool> is_used[16];
    int value = 0;
};

static int bump(std::vector<std::atomic<int>>& counts) {
    thread_local ThreadNumber number;
    return ++counts[static_cast<std::size_t>(number.value)];
}

TEST(Uncompared, Results) {
    deadheat::Test([] { return std::vector<std::atomic<int>>(16); }).op("bump", bump).scenario("bump() | bump()").run();
}

TEST(Correct, ThreadNumbers) {
    const auto make_slowly = [] {
        std::this_thread::sleep_for(std::chrono::seconds(1));
        return std::vector<std::atomic<int>>(16);
    };
    deadheat::Test(make_slowly).op("bump", bump).run();
}

/// The second race needs a scenario that has all calls of the first.
struct TwoRaces {
    [[gnu::noinline]] void count() { calls = calls + 1; }
    [[gnu::noinline]] void add() { sum = sum + 1; }

    volatile int calls = 0, sum = 0;
    std::atomic<bool> is_enabled{false};
};

TEST(Hidden, Race) {
    const auto use = [](TwoRaces& races) {
        races.count();
        if (races.is_enabled) races.add();
    };
    deadheat::Test([] { return TwoRaces(); }).op("use", use).op("enable", [](auto& races) { races.is_enabled = true; }).run();
}
