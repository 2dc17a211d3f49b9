// Executes a scenario once. The calling thread makes the structure, the prefix and the suffix.
//
// Each thread gets the handles that it uses before it starts, and gives back those that are left when it ends.
#pragma once

#include "log.hpp"
#include "scenario.hpp"

#include <thread>

namespace deadheat::detail {

/// Its threads run freely, and have no synchronisation but their start and their end. Derived classes pace them.
class Execution {
public:
    Execution(std::shared_ptr<const Definition> test, Scenario scenario, const Hooks* tool)
        : test_(std::move(test)), scenario_(std::move(scenario)), log_(tool, scenario_.calls.size()) {}
    virtual ~Execution() = default;

    void run() {
        make_and_destroy();
        if (const char* fault = Faults::take()) log_.note(Note::panic, 0, fault);
        log_.note(Note::end, static_cast<std::size_t>(std::max<std::int64_t>(ledger_->get(), 0)));
    }

protected:
    /// Returns when this part may make its next call, with these holdings.
    virtual void before(std::size_t /* part */, bool /* is_first */, const Holdings&) {}
    /// The part's call has ended.
    virtual void after(std::size_t /* part */) {}
    /// Returns when a thread that has made its calls may end.
    virtual void before_exit() {}

    virtual void check(const Invariant& invariant, const Holdings& holdings) {
        if (!invariant.holds(holdings)) fail_assertion(invariant.message.c_str(), invariant.location);
    }

    std::string make_call(const Call& call, Holdings& holdings) const {
        Numbers numbers(call.arguments, ledger_);
        try {
            return call.is_omitted ? skipped : call.operation->body(holdings, numbers).value_or(skipped);
        } catch (...) {
            return print_exception();
        }
    }

    const std::shared_ptr<const Definition> test_;
    const Scenario scenario_;
    Log log_;

private:
    void make_and_destroy() {
        const std::size_t kinds = test_->kinds.size();
        Object shared;
        // The main thread's come first.
        std::vector<Holdings> all(scenario_.suffix());
        for (auto& holdings : all) holdings = {&shared, std::vector<Object>(kinds)};
        Holdings& main = all[0];
        test_->constructors[scenario_.constructor].make(main.own);
        shared = std::move(main.own[0]);
        on_main(0, main);
        distribute(all);
        std::vector<std::thread> threads;
        for (std::size_t part = 1; part < all.size(); ++part) {
            threads.emplace_back([this, part, holdings = &all[part]] {
                make_calls(part, *holdings);
                before_exit();
            });
        }
        for (auto& thread : threads) thread.join();
        for (std::size_t kind = 1; kind < kinds; ++kind) {
            for (std::size_t part = 1; part < all.size() && !main.own[kind]; ++part)
                main.own[kind] = std::move(all[part].own[kind]);
        }
        for (const auto& invariant : test_->invariants) check(invariant, main);
        on_main(scenario_.suffix(), main);
        // A handle may refer to one of an earlier kind.
        for (std::size_t kind = kinds; kind-- > 0;) {
            for (auto& holdings : all) holdings.own[kind] = {};
        }
    }

    void on_main(std::size_t part, Holdings& main) {
        for (std::size_t kind = 1; kind < main.own.size(); ++kind) {
            if (test_->kinds[kind].role == Kind::derived && !main.own[kind] && scenario_.needs(part, kind)) {
                main.own[kind] = test_->kinds[kind].make(main);
            }
        }
        make_calls(part, main);
    }

    /// The last thread that uses a kind gets the main thread's handle, so that no hidden one keeps a channel open.
    void distribute(std::vector<Holdings>& all) const {
        for (std::size_t kind = test_->kinds.size(); --kind > 0;) {
            std::vector<std::size_t> users;
            for (std::size_t part = 1; part < all.size(); ++part) {
                if (scenario_.needs(part, kind)) users.push_back(part);
            }
            for (const auto part : users) {
                Object& given = all[part].own[kind];
                if (part == users.back()) given = std::move(all[0].own[kind]);
                if (!given && test_->kinds[kind].make) given = test_->kinds[kind].make(all[0]);
            }
        }
    }

    void make_calls(std::size_t part, Holdings& holdings) {
        // For each kind, the guards that newer ones cover.
        std::vector<std::vector<Object>> covered(holdings.own.size());
        for (auto number = scenario_.starts[part]; number < scenario_.starts[part + 1]; ++number) {
            const Operation& operation = *scenario_.calls[number].operation;
            if (const auto kind = operation.produces; kind && test_->is_guard(*kind))
                covered[*kind].push_back(std::move(holdings.own[*kind]));
            before(part, number == scenario_.starts[part], holdings);
            log_.note(Note::call, number);
            const std::string result = make_call(scenario_.calls[number], holdings);
            if (auto& older = covered[operation.receiver]; operation.consumes && !older.empty()) {
                holdings.own[operation.receiver] = std::move(older.back());
                older.pop_back();
            }
            if (const char* fault = Faults::take()) log_.note(Note::panic, number, fault);
            else log_.note(Note::result, number, result);
            after(part);
        }
    }

    Counter* const ledger_ = new_ledger();
};

} // namespace deadheat::detail
