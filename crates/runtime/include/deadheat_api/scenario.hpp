// A scenario and its text: `[push(1)] push(2), pop() | pop() [len()]`.
//
// The calls in the first brackets run before the threads, which `|` separates, and those in the last run after them.
// The name of a further constructor and a colon may come first.
#pragma once

#include "definition.hpp"

#include <charconv>

namespace deadheat::detail {

inline std::string_view trimmed(std::string_view text, const char* ignored = " \t\r\n") {
    text.remove_prefix(std::min(text.find_first_not_of(ignored), text.size()));
    return text.substr(0, text.find_last_not_of(ignored) + 1);
}

/// The pieces between the separators, trimmed.
inline std::vector<std::string_view> split(std::string_view text, char separator) {
    std::vector<std::string_view> pieces;
    for (;;) {
        const auto end = text.find(separator);
        pieces.push_back(trimmed(text.substr(0, end)));
        if (end == text.npos) return pieces;
        text.remove_prefix(end + 1);
    }
}

struct Call {
    /// Reads a call without its closing parenthesis.
    Call(std::string_view text, std::size_t own_part, const Definition& test) : part(own_part) {
        const auto open = text.find('(');
        if (open == text.npos) throw std::invalid_argument('`' + std::string(text) + "` is no call");
        is_omitted = text.front() == '~';
        const std::string name(trimmed(text.substr(0, open), "~ "));
        operation = test.find(name);
        if (!operation) throw std::invalid_argument("the test has no operation `" + name + '`');
        bool are_numbers = true;
        for (const auto number : split(text.substr(open + 1), ',')) {
            if (number.empty()) continue;
            const char* const end = number.data() + number.size();
            const auto read = std::from_chars(number.data(), end, arguments.emplace_back());
            are_numbers = are_numbers && read.ec == std::errc() && read.ptr == end;
        }
        if (!are_numbers || arguments.size() != operation->arguments.size()) {
            throw std::invalid_argument('`' + name + "` needs numbers from 0 to 255 as arguments, exactly " +
                                        std::to_string(operation->arguments.size()));
        }
    }

    /// 0 is the prefix; the threads and the suffix follow.
    std::size_t part;
    const Operation* operation = nullptr;
    /// One number for each of that operation's domains.
    std::vector<std::uint8_t> arguments;
    /// It is not made, but its thread still gets the handle. The text has `~` in front.
    bool is_omitted = false;
};

/// The part of each call, in the order in which a serial run begins them.
using Order = std::vector<std::size_t>;

struct Scenario {
    /// Reads the text. Throws `std::invalid_argument` with what is wrong with it.
    Scenario(std::string_view text, const Definition& test) {
        std::string_view before, after;
        text = trimmed(text);
        for (std::size_t at = 1; at < test.constructors.size() && constructor == 0; ++at) {
            const std::string label = test.constructors[at].name + ": ";
            if (text.substr(0, label.size()) != label) continue;
            text = trimmed(text.substr(label.size()));
            constructor = at;
        }
        if (const auto end = text.find(']'); end != text.npos && text.front() == '[') {
            before = text.substr(1, end - 1);
            text.remove_prefix(end + 1);
        }
        if (const auto start = text.rfind('['); start != text.npos && text.back() == ']') {
            after = text.substr(start + 1, text.size() - start - 2);
            text = text.substr(0, start);
        }
        add_part(before, test);
        for (const auto thread : split(text, '|')) add_part(thread, test);
        add_part(after, test);
    }

    /// The number of the last part.
    std::size_t suffix() const { return starts.size() - 2; }

    std::size_t size_of(std::size_t part) const { return starts[part + 1] - starts[part]; }

    /// Whether a part uses an object of this kind before it makes one.
    bool needs(std::size_t part, std::size_t kind) const {
        for (auto number = starts[part]; number < starts[part + 1]; ++number) {
            if (calls[number].operation->receiver == kind) return true;
            if (calls[number].operation->produces == kind) return false;
        }
        return false;
    }

    /// The numbers of the calls that made the guards which a thread has before this call.
    std::vector<std::size_t> guards_at(std::size_t number, const Definition& test) const {
        std::vector<std::size_t> makers;
        for (auto earlier = starts[calls[number].part]; earlier < number; ++earlier) {
            const Operation& operation = *calls[earlier].operation;
            const auto is_own = [&](auto maker) { return calls[maker].operation->produces == operation.receiver; };
            const auto own = std::find_if(makers.rbegin(), makers.rend(), is_own);
            if (operation.consumes && own != makers.rend()) makers.erase(std::next(own).base());
            if (operation.produces && test.is_guard(*operation.produces)) makers.push_back(earlier);
        }
        return makers;
    }

    /// Every serial order, and the first one again.
    std::vector<Order> orders() const {
        Order order = first_order();
        std::vector<Order> all{order};
        while (std::next_permutation(order.data() + starts[1], order.data() + starts[suffix()])) all.push_back(order);
        all.push_back(order);
        return all;
    }

    /// The first order, those in which threads keep their last guard while the others run, and the last.
    std::vector<Order> probe_orders(const Definition& test) const {
        Order holders, others, order = first_order();
        std::vector<Order> all{order};
        for (std::size_t part = 1; part < suffix(); ++part) {
            const bool holds = size_of(part) > 0 && test.is_guard(calls[starts[part + 1] - 1].operation->receiver);
            (holds ? holders : others).push_back(part);
        }
        for (int round = 0; !holders.empty() && round < (others.size() > 1 ? 2 : 1); ++round) {
            auto next = order.data() + starts[1];
            for (const auto part : holders) next = std::fill_n(next, size_of(part) - 1, part);
            for (const auto part : others) next = std::fill_n(next, size_of(part), part);
            std::copy(holders.begin(), holders.end(), next);
            all.push_back(order);
            std::reverse(others.begin(), others.end());
        }
        order = first_order();
        std::reverse(order.data() + starts[1], order.data() + starts[suffix()]);
        all.push_back(order);
        return all;
    }

    Order first_order() const {
        Order order;
        for (const auto& call : calls) order.push_back(call.part);
        return order;
    }

    /// The number of its constructor.
    std::size_t constructor = 0;
    /// Those of the prefix, of each thread, and of the suffix.
    std::vector<Call> calls;
    /// The number of each part's first call, and then the number of calls.
    std::vector<std::size_t> starts{0};

private:
    void add_part(std::string_view text, const Definition& test) {
        for (const auto call : split(text, ')')) {
            if (!call.empty()) calls.emplace_back(trimmed(call, ", \t\r\n"), starts.size() - 1, test);
        }
        starts.push_back(calls.size());
    }
};

/// The most serial orders of a scenario that a test names.
inline constexpr std::size_t max_orders = 5000;

/// Throws `std::invalid_argument` if a scenario that a test names cannot be read, or is too large.
inline void check_scenario(const std::string& text, const Definition& test) {
    const Scenario scenario(text, test);
    std::size_t orders = 1, calls = 0;
    for (std::size_t part = 1; part < scenario.suffix(); ++part) {
        for (std::size_t own = 1; own <= scenario.size_of(part); ++own) {
            orders = orders * ++calls / own;
            if (orders > max_orders)
                throw std::invalid_argument("the scenario has more than " + print(max_orders) + " serial orders");
        }
    }
}

} // namespace deadheat::detail
