// A value to put into a structure, which checks how it is destroyed.
#pragma once

#include "hooks.hpp"

#include <deque>
#include <functional>
#include <utility>

namespace deadheat {
namespace detail {

/// Counts the live payloads of one execution. It is never freed, since a payload may outlive its execution.
inline Counter* new_ledger() {
    static auto* const ledgers = new std::deque<Counter>;
    return &ledgers->emplace_back();
}

/// The wrong uses of payloads. Each ends the process, unless a `Faults` object exists to collect them.
class Faults {
public:
    enum Kind { destroyed_twice, used_after_destruction, never_constructed, kinds };

    Faults() { collectors_.add(1); }
    Faults(const Faults&) = delete;
    ~Faults() { collectors_.add(-1); }

    static void report(Kind kind) {
        if (collectors_.get() == 0) fail_assertion(messages_[kind]);
        counts_[kind].add(1);
    }

    /// The message of a fault since the last call, or null.
    static const char* take() {
        const char* message = nullptr;
        for (int kind = 0; kind < kinds; ++kind) {
            if (const auto count = counts_[kind].get(); count != 0) {
                counts_[kind].add(-count);
                message = messages_[kind];
            }
        }
        return message;
    }

private:
    static constexpr const char* messages_[kinds] = {
        "a payload is destroyed twice",
        "a payload is used after it was destroyed",
        "a payload is used before it was constructed, or its memory was overwritten",
    };
    static inline Counter collectors_, counts_[kinds];
};

} // namespace detail

template <class T, class>
struct Argument;

/// A value with a number. The test fails if it is destroyed twice or used afterwards.
///
/// As an argument, each has a number of its own, and the test fails if it is never destroyed although serial runs
/// destroy it. An empty payload, which is default-constructed or moved from, has the number 0 and may be leaked.
class Payload {
public:
    Payload() noexcept = default;
    /// A payload for a constructor. It is not checked for leaks.
    explicit Payload(int number) noexcept : number_(number) {}
    Payload(const Payload& other) noexcept {
        if (other.is_alive()) fill(other.number_, other.ledger_);
    }
    Payload(Payload&& other) noexcept { swap(other); }

    Payload& operator=(const Payload& other) noexcept {
        Payload(other).swap(*this);
        return *this;
    }

    Payload& operator=(Payload&& other) noexcept {
        Payload(std::move(other)).swap(*this);
        return *this;
    }

    // If it were inlined, the compiler could assume that the object was not destroyed before.
    __attribute__((noinline)) ~Payload() {
        if (!is_alive(detail::Faults::destroyed_twice)) return;
        state_ = destroyed;
        // Both copies of a payload that was duplicated with `memcpy` look alive.
        if (auto* ledger = ledger_; ledger && ledger->add(-1) <= 0)
            detail::Faults::report(detail::Faults::destroyed_twice);
    }

    /// Its number.
    int get() const noexcept { return is_alive() ? number_ : 0; }

    friend bool operator==(const Payload& a, const Payload& b) noexcept { return a.get() == b.get(); }
    friend bool operator!=(const Payload& a, const Payload& b) noexcept { return a.get() != b.get(); }
    friend bool operator<(const Payload& a, const Payload& b) noexcept { return a.get() < b.get(); }
    friend bool operator>(const Payload& a, const Payload& b) noexcept { return a.get() > b.get(); }
    friend bool operator<=(const Payload& a, const Payload& b) noexcept { return a.get() <= b.get(); }
    friend bool operator>=(const Payload& a, const Payload& b) noexcept { return a.get() >= b.get(); }

private:
    friend struct Argument<Payload, void>;

    /// Values that other memory is unlikely to have.
    enum State : std::uint32_t { alive = 0x11fe11fe, destroyed = 0xdeadbea7 };

    bool is_alive(detail::Faults::Kind if_destroyed = detail::Faults::used_after_destruction) const noexcept {
        const std::uint32_t state = state_;
        if (state != alive)
            detail::Faults::report(state == destroyed ? if_destroyed : detail::Faults::never_constructed);
        return state == alive;
    }

    void fill(int number, detail::Counter* ledger) noexcept {
        number_ = number;
        ledger_ = ledger;
        if (ledger) ledger->add(1);
    }

    void swap(Payload& other) noexcept {
        if (!is_alive() || !other.is_alive()) return;
        std::swap(number_, other.number_);
        std::swap(ledger_, other.ledger_);
    }

    // Plain memory, so that a payload that changes threads without synchronisation has a data race. `volatile` keeps
    // the destructor's store.
    volatile std::uint32_t state_ = alive;
    int number_ = 0;
    detail::Counter* ledger_ = nullptr;
};

} // namespace deadheat

template <>
struct std::hash<deadheat::Payload> {
    std::size_t operator()(const deadheat::Payload& payload) const noexcept { return std::hash<int>()(payload.get()); }
};
