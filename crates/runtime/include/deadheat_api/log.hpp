// Where the notes of an execution go.
#pragma once

#include "hooks.hpp"

#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace deadheat::detail {

/// One execution without deadheat.
struct History {
    /// For each call; nothing if it did not return.
    std::vector<std::optional<std::string>> results;
    /// The payloads that were never destroyed; nothing if the execution did not reach its end.
    std::optional<std::size_t> leaked;
    /// Empty if nothing failed.
    std::string panic;
};

class Log {
public:
    /// Sends the notes to the tool, or keeps them if that is null.
    Log(const Hooks* tool, std::size_t calls) : tool_(tool), slots_(tool ? 0 : calls + 1) {}

    /// Null without deadheat.
    const Hooks* tool() const { return tool_; }

    void note(Note note, std::size_t number, const std::string& text = {}) {
        if (is_closed_.get() != 0) return;
        if (tool_) return tool_->note(note, number, text.data(), text.size());
        if (note == Note::call) return;
        Slot& slot = note == Note::panic || note == Note::end ? slots_.back() : slots_[number];
        const std::lock_guard<std::mutex> lock(slot.mutex);
        if (note == Note::end) leaked_ = number;
        else slot.text = text;
    }

    /// Ends the log, since a thread that was left blocked may return during a later execution. Returns what it kept.
    History close() {
        is_closed_.add(1);
        History history;
        for (auto& slot : slots_) {
            const std::lock_guard<std::mutex> lock(slot.mutex);
            if (&slot != &slots_.back()) {
                history.results.push_back(slot.text);
            } else {
                history.panic = slot.text.value_or("");
                history.leaked = leaked_;
            }
        }
        return history;
    }

private:
    struct Slot {
        std::mutex mutex;
        std::optional<std::string> text;
    };

    const Hooks* tool_;
    Counter is_closed_;
    /// One for each call, so that the threads share no lock. The last one has the panic, and guards `leaked_`.
    std::vector<Slot> slots_;
    std::optional<std::size_t> leaked_;
};

} // namespace deadheat::detail
