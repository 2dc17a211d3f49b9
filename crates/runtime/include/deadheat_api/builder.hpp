// The types with which a test lists its operations. A mistake in the list throws `std::invalid_argument`.
//
// An operation is a lambda, a function or a pointer to a method. Its first parameter is the receiver, which may be
// `auto&`. Scenarios supply the others; see `Argument`. A parameter `list` is a lambda such as
// `[](auto handle) { handle.op(...).op(...); }`.
#pragma once

#include "request.hpp"
#include "scope.hpp"

namespace deadheat {

template <class H>
class Handle;
template <class G>
class Guard;

/// The operations of a sequential model.
template <class M>
class Model {
public:
    explicit Model(detail::Definition& test) : test_(&test) {}

    /// What the test's operation with this name does.
    template <class Function>
    Model op(const std::string& name, Function function) const {
        using Parameters = detail::ArgumentsOf<Function, M>;
        detail::Operation& operation = *test_->named(name).front();
        if (operation.arguments != Parameters::domains())
            throw std::invalid_argument("the model's `" + name + "` takes other arguments");
        operation.model = [function](const detail::Object& model, Numbers& numbers) {
            return Parameters::with_call(function, *model.get<M>(), numbers, detail::PrintResult());
        };
        return *this;
    }

private:
    detail::Definition* test_;
};

namespace detail {

/// Each method adds to the test, and returns a copy of the builder `Self`, which refers to the same test.
template <class Self>
class Builder {
public:
    explicit Builder(Scope scope) : scope_(std::move(scope)) {}

protected:
    Self self() const { return static_cast<const Self&>(*this); }

    Scope scope_;
};

/// The methods of the shared object, of handles and of guards.
template <class Self, class T>
class Calls : public Builder<Self> {
public:
    using Builder<Self>::Builder;

    /// An operation, which may block. Its result is compared as text. An exception is the result `throws WHAT`.
    template <class Function>
    Self op(const std::string& name, Function function) const {
        this->scope_.template add_call<T, false>(name, function);
        return this->self();
    }
};

/// The methods of the shared object and of handles.
template <class Self, class T>
class Operations : public Calls<Self, T> {
public:
    using Calls<Self, T>::Calls;

    /// An operation that returns a future: anything with `get()` and `wait_for(duration)`. Scenarios wait for its
    /// result, poll it, or destroy it.
    template <class Start>
    Self future(const std::string& name, Start start) const {
        this->scope_.template add_future<T, false>(name, start);
        return this->self();
    }

    /// An operation that returns a guard, which the thread keeps for the operations that `list` gives.
    template <class Acquire, class List>
    Self guard(const std::string& name, Acquire acquire, List list) const {
        this->scope_.template add_guard<T, false, Guard<Product<Acquire, T>>>(name, acquire, list);
        return this->self();
    }

    /// The same for a guard that converts to false if the attempt has failed, as `std::unique_lock`, `std::optional`
    /// and pointers do. The result is `true` or `false`.
    template <class Acquire, class List>
    Self try_guard(const std::string& name, Acquire acquire, List list) const {
        this->scope_.template add_guard<T, true, Guard<Product<Acquire, T>>>(name, acquire, list);
        return this->self();
    }

    /// A handle that is made from this object for each thread that uses it. Making another is the operation `NAME.new`.
    template <class Make, class List>
    Self handle(const std::string& name, Make make, List list) const {
        const Scope& scope = this->scope_;
        const Maker maker = scope.maker<T>(make);
        const std::size_t kind = scope.test->add_kind({Kind::derived, scope.kind, maker});
        scope.add_replacement(name + ".new", kind, maker);
        scope.within<Handle<std::decay_t<std::invoke_result_t<const Make&, T&>>>>(kind, name, list);
        return this->self();
    }
};

/// The methods of handles and of guards.
template <class Self, class T, class Base>
class Owned : public Base {
public:
    using Base::Base;

    /// An operation after which the receiver is destroyed. It may take the receiver by value or by reference.
    template <class Function>
    Self consume(const std::string& name, Function function) const {
        this->scope_.template add_call<T, true>(name, function);
        return this->self();
    }
};

/// The methods of a whole test.
template <class Self, class Base>
class Rules : public Base {
public:
    /// A sequential model, whose results take the place of those of serial runs.
    ///
    /// List each operation that changes the structure. The model does not apply to a serial run in which a call blocks.
    template <class Construct, class List>
    Self model(Construct construct, List list) const {
        test().construct_model = [construct] { return Object::from(construct); };
        Model<std::decay_t<decltype(construct())>> operations(test());
        static_cast<void>(list(operations));
        return this->self();
    }

    /// Does not compare the results of this operation, such as a `size` that is only an estimate.
    Self ignore_result(const std::string& name) const {
        for (auto* operation : test().named(name)) operation->is_ignored = true;
        return this->self();
    }

    /// Does not compare the results of any operation so far, as for a cache that may evict at any time.
    Self ignore_results() const {
        for (auto& operation : test().operations) operation.is_ignored = true;
        return this->self();
    }

    /// Lets this operation fail without a reason and without an effect, with a result whose text begins with `result`.
    Self may_fail(const std::string& name, const std::string& result) const {
        for (auto* operation : test().named(name)) operation->failures.push_back(result);
        return this->self();
    }

    /// Lets a call of this operation stay blocked although a new one would return.
    Self may_block(const std::string& name) const {
        for (auto* operation : test().named(name)) operation->may_block = true;
        return this->self();
    }

    /// Lets payloads outlive the structure, as with deferred reclamation.
    Self may_leak() const {
        test().may_leak = true;
        return this->self();
    }

    /// Tries only this scenario, and those of further such calls: `"[push(1)] push(2), pop() | pop() [size()]"`.
    ///
    /// `|` separates threads. The calls in brackets run before and after them.
    Self scenario(const std::string& text) const {
        check_scenario(text, test());
        test().scenarios.push_back(text);
        return this->self();
    }

    /// Runs the test: as deadheat asks, or else as a stress test of about a second, which may throw `Failure`.
    void run(Location location = Location::caller()) const {
        if (test().operations.empty()) throw std::invalid_argument("the test has no operations");
        serve(this->scope_.test, location.line);
    }

protected:
    explicit Rules(Location location) : Base(Scope{std::make_shared<Definition>(), 0, ""}) {
        test().start = location;
        test().add_kind({Kind::shared});
    }

    Definition& test() const { return *this->scope_.test; }
};

} // namespace detail

/// The operations of a guard. `drop`, which destroys it, is one of them. A thread may keep several guards, but does
/// not use a handle while it has a guard from it.
template <class G>
class Guard : public detail::Owned<Guard<G>, G, detail::Calls<Guard<G>, G>> {
public:
    using Guard::Owned::Owned;
};

/// The operations of a handle, which one thread owns. `drop`, which destroys it, is one of them.
template <class H>
class Handle : public detail::Owned<Handle<H>, H, detail::Operations<Handle<H>, H>> {
public:
    using Handle::Owned::Owned;

    /// An operation that turns the handle into a future; see `future`.
    template <class Start>
    Handle consume_future(const std::string& name, Start start) const {
        this->scope_.template add_future<H, true>(name, start);
        return *this;
    }

    /// Gives each thread a copy, so that several can use the handle. Replacing it by a copy is the operation
    /// `NAME.clone`.
    Handle cloneable() const {
        const detail::Scope& scope = this->scope_;
        const detail::Maker copy = scope.maker<H>([](const H& handle) { return H(handle); });
        detail::Kind& kind = scope.test->kinds[scope.kind];
        if (kind.role == detail::Kind::unique) kind = {detail::Kind::cloneable, 0, copy};
        scope.add_replacement(scope.prefix + "clone", scope.kind, copy);
        return *this;
    }
};

/// A generated test of an object that all threads share.
template <class S>
class [[nodiscard]] Test : public detail::Rules<Test<S>, detail::Operations<Test<S>, S>> {
public:
    /// Each execution calls `construct` for a new object. Its type need not be movable.
    template <class Construct>
    explicit Test(Construct construct, detail::Location location = detail::Location::caller()) : Test::Rules(location) {
        static_cast<void>(constructor("", construct));
    }

    /// A further constructor. Each scenario uses one of them.
    template <class Construct>
    Test constructor(const std::string& name, Construct construct) const {
        const auto make = [construct](std::vector<detail::Object>& objects) {
            objects[0] = detail::Object::from([&]() -> S { return construct(); });
        };
        this->test().add_constructor({name, make});
        return *this;
    }

    /// What must be true of the shared object when the threads have ended.
    template <class Condition>
    Test invariant(const std::string& name, Condition condition,
                   detail::Location location = detail::Location::caller()) const {
        const auto holds = [condition](const detail::Holdings& holdings) -> bool {
            return std::invoke(condition, *holdings.get<S>(0));
        };
        this->test().invariants.push_back({"the invariant `" + name + "` does not hold", location, holds});
        return *this;
    }
};

template <class Construct>
Test(Construct) -> Test<std::decay_t<std::invoke_result_t<const Construct&>>>;

/// A generated test of two handles, such as the ends of a channel.
template <class A, class B>
class [[nodiscard]] Pair : public detail::Rules<Pair<A, B>, detail::Builder<Pair<A, B>>> {
public:
    /// Each execution calls `construct` for a new `std::pair` of them.
    template <class Construct>
    explicit Pair(Construct construct, detail::Location location = detail::Location::caller()) : Pair::Rules(location) {
        this->test().kinds.resize(3, {detail::Kind::unique});
        static_cast<void>(constructor("", construct));
    }

    /// A further constructor. Each scenario uses one of them.
    template <class Construct>
    Pair constructor(const std::string& name, Construct construct) const {
        const auto make = [construct](std::vector<detail::Object>& objects) {
            std::pair<A, B> handles = construct();
            objects[1] = detail::Object::from([&] { return std::move(handles.first); });
            objects[2] = detail::Object::from([&] { return std::move(handles.second); });
        };
        this->test().add_constructor({name, make});
        return *this;
    }

    /// Names the first handle, and lists its operations.
    template <class List>
    Pair first(const std::string& name, List list) const {
        this->scope_.template within<Handle<A>>(1, name, list);
        return *this;
    }

    /// The same for the second.
    template <class List>
    Pair second(const std::string& name, List list) const {
        this->scope_.template within<Handle<B>>(2, name, list);
        return *this;
    }
};

template <class Construct, class Handles = std::invoke_result_t<const Construct&>>
Pair(Construct) -> Pair<typename Handles::first_type, typename Handles::second_type>;

} // namespace deadheat
