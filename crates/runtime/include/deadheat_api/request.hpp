// Does what deadheat asks of a test. The first line of a request is `run`, `serial`, `probe`, or `order` with the
// parts of one serial order and perhaps `alive`, `twice`, or `hasty` and the numbers of calls. Each further line is a
// scenario.
#pragma once

#include "native.hpp"

namespace deadheat::detail {

/// The virtual time after which a call counts as blocked. One with a shorter timeout of its own times out in serial
/// runs.
inline constexpr Milliseconds virtual_patience{200};

inline void serve(const std::shared_ptr<const Definition>& test, unsigned last_line) {
    const std::string description = test->description(last_line);
    const Hooks* const tool = hooks();
    const char* const answer = tool ? tool->begin(description.data(), description.size()) : nullptr;
    if (!answer) return StressTest(test).run();
    const std::string request = answer;
    auto lines = split(request, '\n');
    if (lines.back().empty()) lines.pop_back();
    for (std::size_t line = 1; line < lines.size(); ++line) {
        const Scenario scenario(lines[line], *test);
        const auto begin = [&] { tool->note(Note::begin, line - 1, "", 0); };
        if (lines[0] == "run") {
            begin();
            Execution(test, scenario, tool).run();
            continue;
        }
        const Faults collected;
        const auto serial = [&] { return std::make_shared<SerialRun>(test, scenario, tool); };
        const auto words = split(lines[0], ' ');
        const bool is_patient = std::count(words.begin(), words.end(), "patient") > 0;
        Order named, hasty;
        Order* list = &named;
        for (const auto word : words) {
            std::size_t number = 0;
            if (word == "hasty") list = &hasty;
            if (std::from_chars(word.data(), word.data() + word.size(), number).ec == std::errc()) list->push_back(number);
        }
        const bool is_probe = words[0] == "probe";
        std::vector<Order> orders{named};
        if (words[0] != "order") orders = is_probe ? scenario.probe_orders(*test) : scenario.orders();
        bool has_left_threads = false;
        for (const auto& order : orders) {
            const auto run = serial();
            if (words.back() == "alive") run->keep_threads();
            run->hasten(hasty);
            begin();
            if (words.back() == "twice") run->make_twice(order, virtual_patience, serial(), begin);
            else run->make(order, is_patient ? 100 * virtual_patience : virtual_patience);
            has_left_threads |= !run->has_ended();
        }
        // A thread that is left behind may spin, which would slow down all later runs. The other scenarios get a new
        // process.
        if (is_probe && has_left_threads) return;
    }
}

} // namespace deadheat::detail
