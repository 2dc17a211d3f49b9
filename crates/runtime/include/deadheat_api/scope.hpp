// Turns typed functions into the operations of a `Definition`.
#pragma once

#include "definition.hpp"

#include <chrono>
#include <future>

namespace deadheat::detail {

/// The result of a poll that is not ready.
inline constexpr const char* pending = "pending";

/// For what `wait_for` returns.
inline bool is_ready(std::future_status status) { return status != std::future_status::timeout; }
inline bool is_ready(bool has_completed) { return has_completed; }

/// A future whose result is taken at most once.
template <class Future>
struct Started {
    std::string await() {
        if (std::exchange(is_taken, true)) return skipped;
        return PrintResult()([&]() -> decltype(auto) { return future.get(); });
    }

    std::string poll() { return is_taken || is_ready(future.wait_for(std::chrono::seconds(0))) ? await() : pending; }

    Future future;
    bool is_taken = false;
};

/// A consumed receiver is moved, unless the function takes it by reference.
template <class Function, class T, bool consumes>
using Passed = std::conditional_t<consumes && ArgumentsOf<Function, T>::template accepts<Function, T&&>, T&&, T&>;

/// The type of the object that a function makes from this receiver and its arguments.
template <class Function, class T, bool consumes = false>
using Product =
    std::decay_t<typename ArgumentsOf<Function, T>::template Result<Function, Passed<Function, T, consumes>>>;

/// A test under construction, and the kind whose operations are being listed. `T` is always the type of that kind.
struct Scope {
    /// Adds an operation. `use` gets the thread's holdings and a function that makes the call, and returns the result.
    template <class T, bool consumes, class Function, class Use>
    void add(const std::string& name, std::optional<std::size_t> produces, Function function, Use use) const {
        using Parameters = ArgumentsOf<Function, T>;
        using Receiver = Passed<Function, T, consumes>;
        Body body = [function, use, own = kind](Holdings& holdings, Numbers& numbers) -> std::optional<std::string> {
            T* const receiver = holdings.get<T>(own);
            if (!receiver) return std::nullopt;
            const Object consumed = consumes ? std::move(holdings.own[own]) : Object();
            const auto finish = [&](auto call) -> std::string { return use(holdings, call); };
            return Parameters::with_call(function, static_cast<Receiver>(*receiver), numbers, finish);
        };
        test->add_operation({prefix + name, kind, consumes, produces, Parameters::domains(), std::move(body)});
    }

    template <class T, bool consumes, class Function>
    void add_call(const std::string& name, Function function) const {
        add<T, consumes>(name, std::nullopt, function, [](Holdings&, auto call) { return PrintResult()(call); });
    }

    /// Lists the operations of another kind through its `Builder`, and adds its `drop`.
    template <class Builder, class List>
    void within(std::size_t other, const std::string& name, List list) const {
        Builder builder(Scope{test, other, name + '.'});
        static_cast<void>(list(builder));
        Body drop = [other](Holdings& holdings, Numbers&) -> std::optional<std::string> {
            if (!holdings.own[other]) return std::nullopt;
            holdings.own[other] = {};
            return unit;
        };
        test->add_operation({name + ".drop", other, true, std::nullopt, {}, std::move(drop)});
    }

    template <class T, class Make>
    Maker maker(Make make) const {
        return [make, parent = kind](const Holdings& holdings) {
            T* const receiver = holdings.get<T>(parent);
            return receiver ? Object::from([&]() -> decltype(auto) { return std::invoke(make, *receiver); }) : Object();
        };
    }

    /// Adds the operation that makes a new handle, and destroys the thread's old one.
    void add_replacement(const std::string& full_name, std::size_t replaced, Maker make) const {
        Body body = [replaced, make](Holdings& holdings, Numbers&) -> std::optional<std::string> {
            Object handle = make(holdings);
            if (!handle) return std::nullopt;
            holdings.own[replaced] = std::move(handle);
            return unit;
        };
        test->add_operation({full_name, kind, false, replaced, {}, std::move(body)});
    }

    /// With `is_attempt`, a guard that converts to false is not kept.
    template <class T, bool is_attempt, class Builder, class Acquire, class List>
    void add_guard(const std::string& name, Acquire acquire, List list) const {
        const std::size_t guard = test->add_kind({Kind::guard});
        add<T, false>(name, guard, acquire, [guard](Holdings& holdings, auto call) -> std::string {
            Object& kept = holdings.own[guard] = Object::from(call);
            if constexpr (is_attempt) {
                if (!*kept.get<Product<Acquire, T>>()) kept = {};
            }
            return is_attempt ? print(static_cast<bool>(kept)) : unit;
        });
        within<Builder>(guard, prefix + name, list);
    }

    /// Adds `NAME`, which waits for the future, and `NAME.start`, which leaves it to `NAME.poll`, `NAME.await` and
    /// `NAME.drop`.
    template <class T, bool consumes, class Start>
    void add_future(const std::string& name, Start start) const {
        using Future = Started<Product<Start, T, consumes>>;
        add<T, consumes>(name, std::nullopt, start, [](Holdings&, auto call) { return Future{call()}.await(); });
        const std::size_t started = test->add_kind({Kind::guard});
        add<T, consumes>(name + ".start", started, start, [started](Holdings& holdings, auto call) {
            holdings.own[started] = Object::from([&] { return Future{call()}; });
            return unit;
        });
        within<Scope>(started, prefix + name, [](const Scope& scope) {
            const auto text = [](Holdings&, auto call) { return call(); };
            scope.add<Future, false>("poll", std::nullopt, &Future::poll, text);
            // Another thread may complete the future later.
            scope.test->operations.back().failures.push_back(pending);
            scope.add<Future, true>("await", std::nullopt, &Future::await, text);
        });
    }

    std::shared_ptr<Definition> test;
    std::size_t kind;
    /// What the names of these operations begin with.
    std::string prefix;
};

} // namespace deadheat::detail
