#if defined DOCTEST
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>
#elif defined CATCH2
#define CATCH_CONFIG_MAIN
#include <catch2/catch.hpp>
#else
#include <gtest/gtest.h>
#define CHECK_FALSE EXPECT_FALSE
#endif

#ifdef TEST_CASE
#define PLANTED(name) TEST_CASE("Planted." #name)
#else
#define PLANTED(name) TEST(Planted, name)
#endif

extern "C" int planted(int number);

PLANTED(Test1) { CHECK_FALSE(planted(1)); }
PLANTED(Test2) { CHECK_FALSE(planted(2)); }
PLANTED(Test3) { CHECK_FALSE(planted(3)); }
