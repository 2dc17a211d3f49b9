// The arguments of operations. A scenario has only small numbers, from which they are made.
#pragma once

#include "payload.hpp"

#include <string>
#include <tuple>
#include <type_traits>
#include <vector>

namespace deadheat {

/// The numbers from which an argument is made.
struct Domain {
    /// One of these, both included. The first ones are used most.
    static Domain range(std::uint8_t first, std::uint8_t last) { return {false, first, last}; }
    /// A number that no other such argument of the scenario has.
    static Domain unique() { return {true, 0, 0}; }

    friend bool operator==(Domain a, Domain b) {
        return a.is_unique == b.is_unique && a.first == b.first && a.last == b.last;
    }

    bool is_unique;
    std::uint8_t first, last;
};

/// The numbers of one call.
class Numbers {
public:
    Numbers(const std::vector<std::uint8_t>& all, detail::Counter* ledger) : all_(all), ledger_(ledger) {}

    /// The next number.
    std::uint8_t take() {
        if (taken_ == all_.size()) detail::fail_assertion("an argument takes more numbers than it has domains");
        return all_[taken_++];
    }

private:
    friend struct Argument<Payload, void>;

    const std::vector<std::uint8_t>& all_;
    std::size_t taken_ = 0;
    detail::Counter* ledger_;
};

/// A type that an operation can take: a number (1, 2 or 3), `bool`, `std::string` or `Payload`. For other values, map
/// these in the operation, or specialise this template with the same two functions.
template <class T, class = void>
struct Argument {
    static_assert(std::is_arithmetic_v<T> || std::is_same_v<T, std::string>,
                  "an operation's argument must be a number, bool, std::string or deadheat::Payload, or have a "
                  "specialisation of deadheat::Argument");

    /// The domain of each number that `from_numbers` takes.
    static std::vector<Domain> domains() {
        return {std::is_same_v<T, bool> ? Domain::range(0, 1) : Domain::range(1, 3)};
    }

    static T from_numbers(Numbers& numbers) {
        if constexpr (std::is_arithmetic_v<T>) return static_cast<T>(numbers.take());
        else return std::to_string(numbers.take());
    }
};

template <>
struct Argument<Payload> {
    static std::vector<Domain> domains() { return {Domain::unique()}; }

    static Payload from_numbers(Numbers& numbers) {
        Payload payload;
        payload.fill(numbers.take(), numbers.ledger_);
        return payload;
    }
};

namespace detail {

/// The parameters of an operation after its receiver.
template <class... Parameters>
struct Arguments {
    template <class Function, class Receiver>
    using Result = std::invoke_result_t<const Function&, Receiver, Parameters...>;

    template <class Function, class Receiver>
    static constexpr bool accepts = std::is_invocable_v<const Function&, Receiver, Parameters...>;

    static std::vector<Domain> domains() {
        std::vector<Domain> all;
        for (const auto& own : std::vector<std::vector<Domain>>{Argument<std::decay_t<Parameters>>::domains()...}) {
            for (const Domain domain : own) all.push_back(domain);
        }
        return all;
    }

    /// Passes `use` a function that makes the call. The arguments live until `use` returns.
    template <class Function, class Receiver, class Use>
    static auto with_call(const Function& function, Receiver&& receiver, [[maybe_unused]] Numbers& numbers, Use use) {
        // Braces evaluate from left to right.
        std::tuple<std::decay_t<Parameters>...> values{Argument<std::decay_t<Parameters>>::from_numbers(numbers)...};
        const auto call = [&](auto&... value) -> decltype(auto) {
            return std::invoke(function, std::forward<Receiver>(receiver), static_cast<Parameters&&>(value)...);
        };
        return use([&]() -> decltype(auto) { return std::apply(call, values); });
    }
};

template <class Result, class Receiver, class... Parameters>
Arguments<Parameters...> after_receiver(Result (*)(Receiver, Parameters...));
template <class Result, class Lambda, class Receiver, class... Parameters>
Arguments<Parameters...> after_receiver(Result (Lambda::*)(Receiver, Parameters...) const);

template <class Result, class Class, class... Parameters>
Arguments<Parameters...> of_method(Result (Class::*)(Parameters...));
template <class Result, class Class, class... Parameters>
Arguments<Parameters...> of_method(Result (Class::*)(Parameters...) const);

template <class Function, class = void>
inline constexpr bool is_generic = true;
template <class Function>
inline constexpr bool is_generic<Function, std::void_t<decltype(&Function::operator())>> = false;

/// A lambda must not be `mutable`, and only its first parameter may be `auto`.
template <class Function, class Receiver>
auto deduce_arguments() {
    if constexpr (std::is_member_function_pointer_v<Function>) return decltype(of_method(Function()))();
    else if constexpr (std::is_pointer_v<Function>) return decltype(after_receiver(Function()))();
    else if constexpr (is_generic<Function>)
        return decltype(after_receiver(&Function::template operator()<Receiver>))();
    else return decltype(after_receiver(&Function::operator()))();
}

template <class Function, class Receiver>
using ArgumentsOf = decltype(deduce_arguments<Function, Receiver>());

} // namespace detail
} // namespace deadheat
