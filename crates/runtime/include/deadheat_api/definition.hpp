// A test with its code, with the types erased, and the description of it that deadheat gets.
#pragma once

#include "argument.hpp"
#include "print.hpp"

#include <algorithm>
#include <cctype>
#include <stdexcept>

namespace deadheat::detail {

/// The shared object, a handle or a guard.
class Object {
public:
    Object() = default;

    /// Constructs the result of `make` in place, so its type need not be movable.
    template <class Make>
    static Object from(Make&& make) {
        using T = std::decay_t<decltype(make())>;
        Object object;
        object.pointer_ = Pointer(new Box<T>{make()}, [](void* box) { delete static_cast<Box<T>*>(box); });
        return object;
    }

    explicit operator bool() const { return pointer_ != nullptr; }

    /// Null if there is no object.
    template <class T>
    T* get() const {
        return pointer_ ? &static_cast<Box<T>*>(pointer_.get())->value : nullptr;
    }

private:
    /// It has neither the `operator new` of T, nor virtual functions without a virtual destructor.
    template <class T>
    struct Box {
        T value;
    };
    using Pointer = std::unique_ptr<void, void (*)(void*)>;

    Pointer pointer_{nullptr, nullptr};
};

/// What one thread can use.
struct Holdings {
    /// Null if the thread has no object of this kind. The first kind is the shared object.
    template <class T>
    T* get(std::size_t kind) const {
        return (kind == 0 ? *shared : own[kind]).template get<T>();
    }

    const Object* shared;
    std::vector<Object> own;
};

/// The code of an operation. It returns its result as text, or nothing if the thread lacks the receiver.
using Body = std::function<std::optional<std::string>(Holdings&, Numbers&)>;
/// Makes a handle from a thread's own holdings, if they have its parent.
using Maker = std::function<Object(const Holdings&)>;

/// What operations are called on.
struct Kind {
    enum Role {
        shared,    ///< All threads use it.
        unique,    ///< A handle that only one thread can have.
        cloneable, ///< A handle of which each thread gets a copy.
        derived,   ///< A handle that is made for each thread from the object of the kind `parent`.
        guard,     ///< A guard or a pending future. A call acts on the newest one of its kind.
    };

    Role role;
    std::size_t parent = 0;
    Maker make = nullptr;
};

struct Operation {
    /// Its name, with those of its handle and guard in front.
    std::string name;
    std::size_t receiver;
    /// The receiver is gone afterwards.
    bool consumes;
    /// The kind of which it gives the thread a new object.
    std::optional<std::size_t> produces;
    std::vector<Domain> arguments;
    Body body;
    /// What it does to the sequential model, if that lists it.
    std::function<std::string(const Object&, Numbers&)> model = nullptr;
    /// Its result is not compared.
    bool is_ignored = false;
    /// A call whose result begins with one of these may count as not made.
    std::vector<std::string> failures = {};
    /// A call may stay blocked although it would return if it were started afresh.
    bool may_block = false;
};

struct Invariant {
    std::string message;
    Location location;
    std::function<bool(const Holdings&)> holds;
};

struct Constructor {
    std::string name;
    /// Makes the shared object and the handles that come with it, each at the index of its kind.
    std::function<void(std::vector<Object>&)> make;
};

struct Definition {
    std::size_t add_kind(Kind kind) {
        kinds.push_back(std::move(kind));
        return kinds.size() - 1;
    }

    static void check_name(const std::string& name) {
        const auto is_allowed = [](unsigned char c) {
            return std::isalnum(c) || c == '_' || c == '.' || c == ':' || c == '-';
        };
        if (name.empty() || !std::all_of(name.begin(), name.end(), is_allowed)) {
            throw std::invalid_argument("the name \"" + name + "\" may only have letters, digits and `_.:-`");
        }
    }

    /// The first constructor needs no name.
    void add_constructor(Constructor constructor) {
        if (!constructors.empty()) check_name(constructor.name);
        for (const auto& other : constructors) {
            if (other.name == constructor.name)
                throw std::invalid_argument("two constructors are named `" + other.name + "`");
        }
        constructors.push_back(std::move(constructor));
    }

    bool is_guard(std::size_t kind) const { return kinds[kind].role == Kind::guard; }

    void add_operation(Operation operation) {
        const std::string& name = operation.name;
        check_name(name);
        if (find(name)) throw std::invalid_argument("two operations are named `" + name + "`");
        for (const Domain domain : operation.arguments) {
            if (domain.first > domain.last)
                throw std::invalid_argument("an argument of `" + name + "` has an empty domain");
        }
        operations.push_back(std::move(operation));
    }

    /// Null if no operation has this name.
    const Operation* find(const std::string& name) const {
        for (const auto& operation : operations) {
            if (operation.name == name) return &operation;
        }
        return nullptr;
    }

    /// The operation with this name, and then its variants if it is a future.
    std::vector<Operation*> named(const std::string& name) {
        std::vector<Operation*> found;
        std::vector<std::string> names;
        for (auto& operation : operations) {
            for (const char* variant : {"", ".poll", ".await"}) {
                if (operation.name == name + variant) found.push_back(&operation);
            }
            names.push_back(operation.name);
        }
        if (!find(name))
            throw std::invalid_argument("the test has no operation `" + name + "` so far, only " + joined(names));
        return found;
    }

    /// The text for deadheat. Each line has a keyword and fields, separated by tabs.
    std::string description(unsigned last_line) const {
        using std::to_string;
        std::string text;
        const auto line = [&](std::vector<std::string> fields) {
            for (auto& field : fields) {
                std::replace_if(
                    field.begin(), field.end(), [](char c) { return c == '\t' || c == '\n' || c == '\r'; }, ' ');
                text += field + (&field == &fields.back() ? '\n' : '\t');
            }
        };
        line({"deadheat-api", "1"});
        line({"source", to_string(start.line), to_string(last_line), start.file});
        line({"revision", "2"});
        for (std::size_t at = 1; at < constructors.size(); ++at) line({"constructor", constructors[at].name});
        for (const auto& kind : kinds) {
            const std::string roles[] = {"shared", "unique", "cloneable", "derived", "guard"};
            std::vector<std::string> fields{"kind", roles[kind.role]};
            if (kind.role == Kind::derived) fields.push_back(to_string(kind.parent));
            line(fields);
        }
        for (const auto& operation : operations) {
            std::vector<std::string> fields{"op", operation.name, to_string(operation.receiver),
                                            operation.consumes ? "consumes" : "keeps",
                                            operation.produces ? to_string(*operation.produces) : "-"};
            for (const Domain domain : operation.arguments) {
                fields.push_back(domain.is_unique ? "unique" : to_string(domain.first) + '-' + to_string(domain.last));
            }
            line(fields);
            if (operation.is_ignored) line({"ignored"});
            if (operation.may_block) line({"may-block"});
            for (const auto& result : operation.failures) line({"failure", result});
        }
        if (may_leak) line({"may-leak"});
        for (const auto& scenario : scenarios) line({"scenario", scenario});
        return text;
    }

    /// The place of the test's constructor.
    Location start{};
    std::vector<Constructor> constructors;
    /// Empty if the test has no model.
    std::function<Object()> construct_model;
    std::vector<Kind> kinds;
    std::vector<Operation> operations;
    std::vector<Invariant> invariants;
    /// Payloads may outlive the structure.
    bool may_leak = false;
    /// The only scenarios to try, if the test names any.
    std::vector<std::string> scenarios;
};

} // namespace deadheat::detail
