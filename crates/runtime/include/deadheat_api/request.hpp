// Does what deadheat asks of a test. The first line of a request is `run`, `serial` or `probe`, and each further line
// is a scenario.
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
        for (const auto& order : scenario.orders(lines[0] == "probe")) {
            begin();
            std::make_shared<SerialRun>(test, scenario, tool)->make(order, virtual_patience);
        }
    }
}

} // namespace deadheat::detail
