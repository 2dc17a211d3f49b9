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
using Microseconds = std::chrono::microseconds;

/// An execution on a thread of its own, which keeps it alive if it is left behind.
class BackgroundExecution : public Execution, public std::enable_shared_from_this<BackgroundExecution> {
public:
    using Execution::Execution;

protected:
    /// `next` is executed afterwards by the same thread.
    void start(std::shared_ptr<BackgroundExecution> next = nullptr) {
        thread_ = std::thread([this, self = shared_from_this(), next] {
            run_to_end();
            if (next) next->run_to_end();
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
    std::unique_lock<std::mutex> wait(Microseconds patience, Condition is_done) {
        std::unique_lock<std::mutex> lock(mutex_);
        // deadheat's clock jumps while a call spins. In the second half, that call sees that its own deadline has passed.
        for (int half = 0; half < 2; ++half) changed_.wait_for(lock, patience / 2, [&] { return is_over_ || is_done(); });
        return lock;
    }

    /// Waits for the end, and returns whether it has come.
    template <class Condition>
    bool ends(Milliseconds patience, Condition is_blocked) {
        const auto lock = wait(patience, is_blocked);
        return is_over_;
    }

    /// Leaves the threads behind unless they have ended.
    void finish(bool is_over) { is_over ? thread_.join() : thread_.detach(); }

    std::mutex mutex_;
    std::condition_variable changed_;

private:
    void run_to_end() {
        try {
            run();
        } catch (...) {
            // A constructor has no call of its own.
            log_.note(Note::panic, 0, print_exception());
        }
        change([&] { is_over_ = true; });
    }

    bool is_over_ = false;
    std::thread thread_;
};

class SerialRun final : public BackgroundExecution {
public:
    using BackgroundExecution::BackgroundExecution;

    /// Makes each thread stay alive until all have made their calls. Under deadheat, the threads of another run first
    /// take the lowest free numbers of a library that numbers its threads. They never end, so a native test would pile them up.
    void keep_threads() {
        keeps_threads_ = true;
        must_take_numbers_ = log_.tool() != nullptr;
    }

    /// These calls do not get the time to reach a timeout of their own before the next call begins.
    void hasten(std::vector<std::size_t> calls) { hasty_ = std::move(calls); }

    /// A call counts as blocked after `patience`.
    History make(const Order& order, Milliseconds patience) {
        start();
        has_ended_ = make_calls(order, patience);
        finish(has_ended_);
        return log_.close();
    }

    /// Whether `make` has left no thread behind.
    bool has_ended() const { return has_ended_; }

    /// Makes this run, and then `again` on the same main thread. `begin` is called between them.
    template <class Begin>
    void make_twice(const Order& order, Milliseconds patience, const std::shared_ptr<SerialRun>& again, Begin begin) {
        start(again);
        const bool is_over = make_calls(order, patience);
        if (is_over) begin();
        finish(is_over && again->make_calls(order, patience));
    }

private:
    /// Destructors and the ends of threads may take this many times as long as a call.
    static constexpr int end_patience = 50;
    /// The patience with a hasty call.
    static constexpr Microseconds haste{100};

    /// Returns whether the run has ended.
    bool make_calls(const Order& whole_order, Milliseconds patience) {
        Order order = whole_order;
        std::vector<std::size_t> made;
        bool has_blocked = false, is_hasty = false;
        // A constructor may take longer than a call.
        wait(patience * end_patience, [&] { return is_constructed_; });
        for (;;) {
            auto lock = wait(is_hasty ? haste : Microseconds(patience), [&] { return allowed_ == ended_; });
            if (have_ended(1) && std::exchange(must_take_numbers_, false)) {
                lock.unlock();
                const auto other = std::make_shared<SerialRun>(test_, scenario_, nullptr);
                other->keeps_threads_ = other->never_ends_ = true;
                other->make(whole_order, patience);
                continue;
            }
            if (never_ends_ && have_ended(scenario_.suffix())) return false;
            has_blocked = has_blocked || allowed_ != ended_;
            keeps_threads_ = keeps_threads_ && !have_ended(scenario_.suffix());
            changed_.notify_all();
            const auto next = std::find_if(order.begin(), order.end(), [&](auto part) { return may_begin(part); });
            if (next == order.end() && std::exchange(is_hasty, false)) continue;
            if (next == order.end()) break;
            made.push_back(scenario_.starts[*next] + allowed_[*next]++);
            is_hasty = std::count(hasty_.begin(), hasty_.end(), made.back()) > 0;
            order.erase(next);
        }
        const bool is_over = ends(patience * end_patience, [&] { return allowed_ != ended_; });
        if (!has_blocked && test_->construct_model && scenario_.constructor == 0) apply_model(made);
        if (!is_over && log_.tool()) restart_blocked_calls(patience);
        return is_over;
    }

    /// Finds a blocked call that should have woken: the same call returns if it is started afresh, while the first stays
    /// blocked. Only deadheat's clock makes that exact.
    void restart_blocked_calls(Milliseconds patience) {
        log_.close();
        // For each blocked call, the one that made its future, if any, and itself.
        std::vector<std::vector<std::size_t>> blocked;
        bool has_other_guard = false;
        change([&] {
            is_abandoned_ = true;
            for (std::size_t part = 0; part < ended_.size(); ++part) {
                if (allowed_[part] == ended_[part]) continue;
                const std::size_t number = scenario_.starts[part] + ended_[part];
                auto& calls = blocked.emplace_back(scenario_.guards_at(number, *test_));
                has_other_guard |= calls.size() > test_->is_guard(scenario_.calls[number].operation->receiver);
                calls.push_back(number);
            }
        });
        // A guard of a blocked thread may be a reason to wait that a new call does not have.
        if (has_other_guard) return;
        for (const auto& calls : blocked) {
            const std::size_t part = scenario_.calls[calls.back()].part;
            const auto result = afresh(calls, patience);
            if (!result) continue;
            const auto has_woken = [&] { return allowed_[part] == ended_[part]; };
            const auto lock = wait(patience, has_woken);
            if (!has_woken()) log_.tool()->note(Note::restarted, calls.back(), result->data(), result->size());
            return;
        }
    }

    /// The result of the last of these calls on a new thread, which has the shared object and a copy of the blocked
    /// thread's handle.
    std::optional<std::string> afresh(const std::vector<std::size_t>& calls, Milliseconds patience) {
        const Call& first = scenario_.calls[calls.front()];
        const std::size_t kind = first.operation->receiver;
        const std::string& name = scenario_.calls[calls.back()].operation->name;
        const bool is_await = name.substr(name.rfind('.') + 1) == "await";
        const bool has_receiver = holdings_[first.part] && (kind == 0 || test_->kinds[kind].role == Kind::cloneable);
        if (first.operation->consumes || !has_receiver || (calls.size() > 1 && !is_await)) return std::nullopt;
        const auto result = std::make_shared<std::optional<std::string>>();
        std::thread([this, self = shared_from_this(), calls, kind, result, blocked = holdings_[first.part]] {
            // It is never destroyed, because releasing a guard or a handle could wake the blocked call.
            auto& own = *new Holdings{blocked->shared, std::vector<Object>(blocked->own.size())};
            if (kind > 0) own.own[kind] = test_->kinds[kind].make(*blocked);
            std::string text;
            for (const auto number : calls) text = make_call(scenario_.calls[number], own);
            change([&] { *result = text; });
        }).detach();
        const auto lock = wait(patience, [&] { return result->has_value(); });
        return *result == skipped ? std::nullopt : *result;
    }

    void before(std::size_t part, bool, const Holdings& holdings) override {
        std::unique_lock<std::mutex> lock(mutex_);
        holdings_[part] = &holdings;
        is_constructed_ = true;
        changed_.notify_all();
        changed_.wait(lock, [&] { return allowed_[part] != ended_[part]; });
    }

    void after(std::size_t part) override {
        std::unique_lock<std::mutex> lock(mutex_);
        ++ended_[part];
        changed_.notify_all();
        changed_.wait(lock, [&] { return !is_abandoned_; });
    }

    void before_exit() override {
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait(lock, [&] { return !keeps_threads_; });
    }

    void check(const Invariant&, const Holdings&) override {}

    /// Whether the parts before this one have made all their calls.
    bool have_ended(std::size_t part) const {
        for (std::size_t earlier = 0; earlier < part; ++earlier) {
            if (ended_[earlier] != scenario_.size_of(earlier)) return false;
        }
        return true;
    }

    bool may_begin(std::size_t part) const {
        const std::size_t awaited = part == scenario_.suffix() ? part : std::min<std::size_t>(part, 1);
        return have_ended(awaited) && allowed_[part] == ended_[part];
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
    std::vector<const Holdings*> holdings_ = std::vector<const Holdings*>(allowed_.size());
    std::vector<std::size_t> hasty_;
    bool is_constructed_ = false, keeps_threads_ = false, must_take_numbers_ = false, never_ends_ = false;
    /// The run is given up, and a call that still returns goes no further.
    bool is_abandoned_ = false;
    bool has_ended_ = false;
};

} // namespace deadheat::detail
