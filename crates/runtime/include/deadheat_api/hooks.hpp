// The functions of deadheat's runtime, if the program was built with it. None of them synchronises threads, so they
// hide no race.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>

namespace deadheat::detail {

/// What a test reports while it runs. Each note has a number and a text.
enum class Note : std::uint8_t {
    begin,    ///< An execution of the request's scenario with this number begins.
    call,     ///< The call with this number begins.
    result,   ///< It returns the text.
    panic,    ///< It fails with the text.
    expected, ///< The sequential model gives the text as its result.
    end,      ///< The structure is destroyed, and this many payloads are left.
    restarted, ///< The call stays blocked, but the same call returns the text if it is started afresh.
};

/// The runtime's table.
struct Hooks {
    /// Takes a test's description, and returns its request: null in a native run, and empty if it has nothing to do.
    const char* (*begin)(const char* description, std::size_t length);
    void (*note)(Note note, std::uint64_t number, const char* text, std::size_t length);
    /// Adds to a counter, and returns its old value.
    std::int64_t (*add)(std::int64_t* counter, std::int64_t amount);
};

} // namespace deadheat::detail

#ifdef __ELF__
extern "C" {
extern const deadheat::detail::Hooks deadheat_scenario_hooks __attribute__((weak));
extern void deadheat_assert_failed(const char*, const char*, unsigned, const char*) __attribute__((weak));
}
#endif

namespace deadheat::detail {

/// Null if the program was built without deadheat.
inline const Hooks* hooks() {
#ifdef __ELF__
    return &deadheat_scenario_hooks;
#else
    return nullptr;
#endif
}

/// A place in the source. By default it is that of the call.
struct Location {
    const char* file;
    unsigned line;

    static Location caller(const char* file = __builtin_FILE(), unsigned line = __builtin_LINE()) {
        return {file, line};
    }
};

/// Ends the process as a failed `assert` does, also with NDEBUG.
[[noreturn]] inline void fail_assertion(const char* message, Location location = Location::caller()) {
#ifdef __ELF__
    if (deadheat_assert_failed) deadheat_assert_failed(message, location.file, location.line, "generated test");
#endif
    std::fprintf(stderr, "%s:%u: %s\n", location.file, location.line, message);
    std::abort();
}

/// An atomic counter that deadheat does not see.
class Counter {
public:
    /// Returns the old value.
    std::int64_t add(std::int64_t amount) {
        return hooks() ? hooks()->add(&value_, amount) : __atomic_fetch_add(&value_, amount, __ATOMIC_RELAXED);
    }

    std::int64_t get() { return add(0); }

private:
    alignas(8) std::int64_t value_ = 0;
};

} // namespace deadheat::detail
