// The text of a result. Results are compared by it.
#pragma once

#include "payload.hpp"

#include <exception>
#include <iterator>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <variant>
#include <vector>

namespace deadheat::detail {

/// The result of an operation that has none.
inline constexpr const char* unit = "()";
/// The result of a call whose receiver does not exist, or that is omitted.
inline constexpr const char* skipped = "(not made)";

template <template <class> class Expression, class T, class = void>
inline constexpr bool supports = false;
template <template <class> class Expression, class T>
inline constexpr bool supports<Expression, T, std::void_t<Expression<T>>> = true;

template <class T>
using Streaming = decltype(std::declval<std::ostream&>() << std::declval<const T&>());
template <class T>
using Iteration = decltype(std::begin(std::declval<const T&>()));
template <class T>
using TupleSize = decltype(std::tuple_size<T>::value);

template <template <class...> class Template, class T>
inline constexpr bool is_instance = false;
template <template <class...> class Template, class... Parameters>
inline constexpr bool is_instance<Template, Template<Parameters...>> = true;

/// The items, separated by commas.
inline std::string joined(const std::vector<std::string>& items) {
    std::string text;
    for (const auto& item : items) text += (&item == items.data() ? "" : ", ") + item;
    return text;
}

template <class T>
std::string print(const T& value) {
    if constexpr (std::is_same_v<T, bool>) {
        return value ? "true" : "false";
    } else if constexpr (std::is_same_v<T, Payload>) {
        return std::to_string(value.get());
    } else if constexpr (std::is_integral_v<T>) {
        return std::to_string(+value);
    } else if constexpr (std::is_enum_v<T> && (std::is_convertible_v<T, int> || !supports<Streaming, T>)) {
        return print(static_cast<std::underlying_type_t<T>>(value));
    } else if constexpr (std::is_pointer_v<T>) {
        if (!value) return "nullptr";
        // An address differs between runs, and another thread may have freed what it points to.
        if constexpr (std::is_convertible_v<T, const char*>) return print(std::string_view(value));
        else return "non-null";
    } else if constexpr (std::is_null_pointer_v<T>) {
        return "nullptr";
    } else if constexpr (std::is_same_v<T, std::monostate>) {
        return unit;
    } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
        return '"' + std::string(std::string_view(value)) + '"';
    } else if constexpr (is_instance<std::optional, T>) {
        return value ? print(*value) : "nullopt";
    } else if constexpr (is_instance<std::unique_ptr, T> || is_instance<std::shared_ptr, T>) {
        return value ? print(*value) : "nullptr";
    } else if constexpr (is_instance<std::variant, T>) {
        return std::visit([](const auto& alternative) { return print(alternative); }, value);
    } else if constexpr (supports<Streaming, T>) {
        std::ostringstream stream;
        stream << value;
        return stream.str();
    } else if constexpr (supports<Iteration, T>) {
        std::vector<std::string> items;
        for (const auto& item : value) items.push_back(print(item));
        return '[' + joined(items) + ']';
    } else {
        static_assert(supports<TupleSize, T>,
                      "this result cannot be printed: give its type an operator<<, or return another value");
        return '(' + std::apply([](const auto&... item) { return joined({print(item)...}); }, value) + ')';
    }
}

/// Makes a call, and prints its result. The result is destroyed before this returns.
struct PrintResult {
    template <class Call>
    std::string operator()(Call call) const {
        if constexpr (std::is_void_v<decltype(call())>) {
            call();
            return unit;
        } else {
            return print(call());
        }
    }
};

/// The text for the exception that is being handled.
inline std::string print_exception() {
    try {
        throw;
    } catch (const std::exception& exception) {
        return std::string("throws ") + exception.what();
    } catch (...) {
        return "throws an exception";
    }
}

} // namespace deadheat::detail
