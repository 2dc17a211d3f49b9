// Three tests have a race each, and a name that --gtest_filter or a reader of --gtest_list_tests gets wrong.
#include <gtest/gtest.h>
#include <thread>

int with_colon, with_dash, with_space;

static void bump_colon() { with_colon++; }
static void bump_dash() { with_dash++; }
static void bump_space() { with_space++; }

struct Twice : testing::Test {
    void (*action)();

    explicit Twice(void (*action)()) : action(action) {}
    void TestBody() override {
        // The bug: nothing orders the two calls.
        std::thread other(action);
        action();
        other.join();
    }
};

static void add(const char *name, void (*action)()) {
    testing::RegisterTest("Route", name, nullptr, nullptr, __FILE__, __LINE__, [=] { return new Twice(action); });
}

TEST(Plain, Adds) { EXPECT_EQ(1 + 1, 2); }

int main(int argc, char **argv) {
    testing::InitGoogleTest(&argc, argv);
    add("host:8080", bump_colon); // In a filter, a colon separates two patterns.
    add("keep-alive", bump_dash); // In a filter, a dash starts the patterns to leave out.
    add("two words", bump_space);
    // These are correct, and each is close to one of the names above.
    for (const char *name : {"keep:alive", "keep_alive", "host*8080", "two\nlines", "caf\xc3\xa9", "caf\xff"})
        add(name, [] {});
    return RUN_ALL_TESTS();
}
