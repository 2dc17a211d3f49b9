// The stress test that runs without deadheat: random scenarios on real threads, checked against serial runs.
//
// It checks less than deadheat does. It ignores which call returned before another began, and does not judge an
// execution in which a call fails as `may_fail` allows.
#pragma once

#include "serial.hpp"

#include <atomic>
#include <random>

namespace deadheat {

/// The stress test has failed. `what()` is the report.
struct Failure : std::runtime_error {
    using std::runtime_error::runtime_error;
};

namespace detail {

/// An execution whose threads begin together.
class ConcurrentRun final : public BackgroundExecution {
public:
    using BackgroundExecution::BackgroundExecution;

    History make() {
        for (std::size_t part = 1; part < scenario_.suffix(); ++part) missing_ += scenario_.size_of(part) > 0;
        start();
        finish(ends(timeout, [] { return false; }));
        return log_.close();
    }

private:
    /// The execution counts as stuck after this time.
    static constexpr Milliseconds timeout{20'000};

    void before(std::size_t part, bool is_first, const Holdings&) override {
        if (!is_first || part == 0 || part == scenario_.suffix()) return;
        missing_.fetch_sub(1, std::memory_order_relaxed);
        while (missing_.load(std::memory_order_relaxed) > 0) std::this_thread::yield();
    }

    void check(const Invariant& invariant, const Holdings& holdings) override {
        if (!invariant.holds(holdings)) log_.note(Note::panic, 0, invariant.message);
    }

    /// The threads that have not arrived.
    std::atomic<int> missing_{0};
};

/// Makes the texts of scenarios with two threads. A call in them may lack its receiver.
class Generator {
public:
    explicit Generator(const Definition& test) : test_(test) {}

    std::string scenario() {
        last_unique_ = 0;
        const std::string& constructor = test_.constructors[random_() % test_.constructors.size()].name;
        std::string text = constructor + (constructor.empty() ? "[" : ": [") + steps(random_() % 2);
        text += "] " + steps(1 + random_() % 2);
        text += " | " + steps(1 + random_() % 2);
        return text + " [" + steps(1) + ']';
    }

private:
    /// A step is a call, with the calls on its guard if it makes one.
    std::string steps(std::size_t count) {
        const auto is_guard = [&](std::size_t kind) { return test_.kinds[kind].role == Kind::guard; };
        std::vector<std::string> calls;
        // The kind of the guard that the thread has, or 0.
        std::size_t guard = 0;
        while (count > 0) {
            const Operation& operation = test_.operations[random_() % test_.operations.size()];
            if (guard ? operation.receiver != guard : is_guard(operation.receiver)) continue;
            calls.push_back(call(operation));
            if (operation.consumes) guard = 0;
            if (operation.produces && is_guard(*operation.produces)) guard = *operation.produces;
            if (!guard) --count;
        }
        return joined(calls);
    }

    std::string call(const Operation& operation) {
        std::vector<std::string> numbers;
        for (const Domain domain : operation.arguments) {
            const auto count = domain.last - domain.first + 1u;
            // Small numbers are the likeliest, so that threads collide.
            const auto offset = std::min(random_() % count, random_() % count);
            numbers.push_back(std::to_string(domain.is_unique ? ++last_unique_ : domain.first + offset));
        }
        return operation.name + '(' + joined(numbers) + ')';
    }

    const Definition& test_;
    std::minstd_rand random_;
    unsigned last_unique_ = 0;
};

class StressTest {
public:
    explicit StressTest(std::shared_ptr<const Definition> test) : test_(std::move(test)) {}

    /// Throws the first `Failure`.
    void run() {
        const Faults collected;
        const auto end = std::chrono::steady_clock::now() + duration;
        const auto& named = test_->scenarios;
        Generator generator(*test_);
        bool has_run = false;
        const auto rounds = named.empty() ? min_scenarios : named.size();
        for (std::size_t round = 0; round < rounds || std::chrono::steady_clock::now() < end; ++round) {
            text_ = named.empty() ? generator.scenario() : named[round % named.size()];
            const Scenario scenario(text_, *test_);
            if (named.empty() && scenario.calls.size() > max_calls) continue;
            const auto allowed = serial_runs(scenario, short_patience);
            has_run = has_run || !allowed.empty();
            for (int execution = 0; execution < executions && !allowed.empty(); ++execution) {
                const History history = std::make_shared<ConcurrentRun>(test_, scenario, nullptr)->make();
                if (!history.panic.empty()) fail(history.panic, scenario, history);
                if (!judge(scenario, history, allowed)) continue;
                if (const char* failure = judge(scenario, history, serial_runs(scenario, long_patience))) {
                    fail(failure, scenario, history);
                }
            }
        }
        if (!has_run)
            std::fputs("deadheat_api: no scenario was run, because serial runs block; `deadheat test` can run them\n",
                       stderr);
    }

private:
    static constexpr Milliseconds duration{1000};
    /// A busy machine tries this many too.
    static constexpr std::size_t min_scenarios = 16;
    /// A serial call counts as blocked after the first time. A busy machine can cause that, so a failure must hold with
    /// the second too.
    static constexpr Milliseconds short_patience{5}, long_patience{250};
    /// The executions of a scenario in a row.
    static constexpr int executions = 50;
    /// The calls of a generated scenario.
    static constexpr std::size_t max_calls = 8;

    /// Empty if one of them stays blocked, or if a call lacks its handle.
    std::vector<History> serial_runs(const Scenario& scenario, Milliseconds patience) const {
        std::vector<History> runs;
        const auto orders = scenario.orders();
        for (const auto& order : orders) {
            const auto serial = std::make_shared<SerialRun>(test_, scenario, nullptr);
            // The repetition also shows the results that depend on thread numbers.
            if (&order == &orders.back()) serial->keep_threads();
            const History& run = runs.emplace_back(serial->make(order, patience));
            if (!run.panic.empty()) fail(run.panic + " (in a serial run)", scenario, run);
            if (!run.leaked) return {};
            for (std::size_t number = 0; number < run.results.size(); ++number) {
                const auto role = test_->kinds[scenario.calls[number].operation->receiver].role;
                if (run.results[number] == skipped && role != Kind::guard) return {};
            }
        }
        return runs;
    }

    /// Null if the serial runs allow the history, or cannot tell.
    const char* judge(const Scenario& scenario, const History& history, const std::vector<History>& runs) const {
        if (runs.empty()) return nullptr;
        std::vector<std::size_t> compared;
        for (std::size_t number = 0; number < scenario.calls.size(); ++number) {
            const Operation& operation = *scenario.calls[number].operation;
            for (const auto& failure : operation.failures) {
                if (history.results[number].value_or("").rfind(failure, 0) == 0) return nullptr;
            }
            // The last run repeats the first, so a difference is not caused by the order.
            if (runs.front().results[number] != runs.back().results[number] && !operation.is_ignored) return nullptr;
            if (!operation.is_ignored) compared.push_back(number);
        }
        if (!history.leaked) return "a call stays blocked, although serial runs complete";
        const auto explains = [&](const History& run) {
            return std::all_of(compared.begin(), compared.end(),
                               [&](auto number) { return run.results[number] == history.results[number]; });
        };
        if (std::none_of(runs.begin(), runs.end(), explains)) return "no serial order of the calls gives these results";
        const auto leaks = [](const History& run) { return *run.leaked > 0; };
        const bool is_leak = !test_->may_leak && leaks(history) && std::none_of(runs.begin(), runs.end(), leaks);
        return is_leak ? "a payload is never destroyed, although serial runs destroy all" : nullptr;
    }

    [[noreturn]] void fail(const std::string& failure, const Scenario& scenario, const History& history) const {
        std::string report = failure + "\n\n";
        for (std::size_t number = 0; number < scenario.calls.size(); ++number) {
            const Call& call = scenario.calls[number];
            std::vector<std::string> arguments;
            for (const auto argument : call.arguments) arguments.push_back(print(argument));
            report += call.part == 0                   ? "  before"
                      : call.part == scenario.suffix() ? "  after"
                                                       : "  thread " + print(call.part);
            report += ": " + call.operation->name + '(' + joined(arguments) + ") -> " +
                      history.results[number].value_or("no result") + '\n';
        }
        throw Failure(report + "\nTo try only this scenario, add: .scenario(\"" + text_ +
                      "\")\n`deadheat test` shrinks it and shows the schedule.");
    }

    const std::shared_ptr<const Definition> test_;
    /// The current scenario.
    std::string text_;
};

} // namespace detail
} // namespace deadheat
