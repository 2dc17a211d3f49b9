// A stack, which agrees with its model unless an argument makes that a queue.
#include <deadheat_api.hpp>

#include <deque>
#include <iostream>
#include <mutex>
#include <vector>

using deadheat::Payload;

class Stack {
public:
    void push(Payload item) {
        const std::lock_guard lock(mutex_);
        items_.push_back(std::move(item));
    }

    std::vector<Payload> items() {
        const std::lock_guard lock(mutex_);
        return {items_.rbegin(), items_.rend()};
    }

private:
    std::mutex mutex_;
    std::vector<Payload> items_;
};

int main(int count, char**) try {
    deadheat::Test([] { return Stack(); })
        .op("push", &Stack::push)
        .op("items", &Stack::items)
        .model([] { return std::deque<Payload>(); }, [&](auto model) {
            model.op("push", [&](auto& items, Payload item) { count > 1 ? items.push_back(item) : items.push_front(item); })
                .op("items", [](auto& items) { return items; });
        })
        .run();
} catch (const deadheat::Failure& failure) {
    std::cerr << failure.what() << '\n';
    return 1;
}
