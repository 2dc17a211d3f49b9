// Serial runs: the threads of a scenario make one call at a time, in a given order.
//
// A call that blocks stays pending, and the others go on. It is recognised by a timeout. That is exact under deadheat,
// whose clock advances only while no thread can run. Threads that are still blocked at the end are left behind.
#pragma once

#include "execution.hpp"

#include <chrono>
#include <condition_variable>

namespace deadheat::detail {

using Milliseconds = std::chrono::milliseconds;

/// An execution on a thread of its own, which keeps it alive if it is left behind.
class BackgroundExecution : public Execution, public std::enable_shared_from_this<BackgroundExecution> {
public:
    using Execution::Execution;

protected:
    void start() {
        thread_ = std::thread([this, self = shared_from_this()] {
            try {
                run();
            } catch (...) {
                // A constructor has no call of its own.
                log_.note(Note::panic, 0, print_exception());
            }
            change([&] { is_over_ = true; });
        });
    }

    template <class Change>
    void change(Change apply) {
        const std::lock_guard<std::mutex> lock(mutex_);
        apply();
        changed_.notify_all();
    }

    /// Also returns when the execution is over.
    template <class Condition>
    std::unique_lock<std::mutex> wait(Milliseconds patience, Condition is_done) {
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait_for(lock, patience, [&] { return is_over_ || is_done(); });
        return lock;
    }

    /// Waits for the end, and otherwise leaves the threads behind.
    template <class Condition>
    void finish(Milliseconds patience, Condition is_blocked) {
        auto lock = wait(patience, is_blocked);
        const bool is_over = is_over_;
        lock.unlock();
        is_over ? thread_.join() : thread_.detach();
    }

    std::mutex mutex_;
    std::condition_variable changed_;

private:
    bool is_over_ = false;
    std::thread thread_;
};

class SerialRun final : public BackgroundExecution {
public:
    using BackgroundExecution::BackgroundExecution;

    /// A call counts as blocked after `patience`.
    History make(Order order, Milliseconds patience) {
        start();
        std::vector<std::size_t> made;
        bool has_blocked = false;
        for (;;) {
            const auto lock = wait(patience, [&] { return allowed_ == ended_; });
            has_blocked = has_blocked || allowed_ != ended_;
            const auto next = std::find_if(order.begin(), order.end(), [&](auto part) { return may_begin(part); });
            if (next == order.end()) break;
            made.push_back(scenario_.starts[*next] + allowed_[*next]++);
            order.erase(next);
            changed_.notify_all();
        }
        finish(patience * end_patience, [&] { return allowed_ != ended_; });
        if (!has_blocked && test_->construct_model) apply_model(made);
        return log_.close();
    }

private:
    /// Destructors and the ends of threads may take this many times as long as a call.
    static constexpr int end_patience = 50;

    void before(std::size_t part, bool) override {
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait(lock, [&] { return allowed_[part] != ended_[part]; });
    }

    void after(std::size_t part) override {
        change([&] { ++ended_[part]; });
    }

    void check(const Invariant&, const Holdings&) override {}

    bool may_begin(std::size_t part) const {
        const std::size_t awaited = part == scenario_.suffix() ? part : std::min<std::size_t>(part, 1);
        for (std::size_t earlier = 0; earlier < awaited; ++earlier) {
            if (ended_[earlier] != scenario_.size_of(earlier)) return false;
        }
        return allowed_[part] == ended_[part];
    }

    void apply_model(const std::vector<std::size_t>& made) {
        Counter* const ledger = new_ledger();
        const Object model = test_->construct_model();
        for (const auto number : made) {
            const Call& call = scenario_.calls[number];
            if (call.is_omitted || !call.operation->model) continue;
            Numbers numbers(call.arguments, ledger);
            try {
                log_.note(Note::expected, number, call.operation->model(model, numbers));
            } catch (...) {
                log_.note(Note::expected, number, print_exception());
            }
        }
    }

    /// For each part, the calls that it may begin, and those that have ended.
    std::vector<std::size_t> allowed_ = std::vector<std::size_t>(scenario_.suffix() + 1), ended_ = allowed_;
};

} // namespace deadheat::detail
