#include <gtest/gtest.h>

extern "C" int planted(int number);

TEST(Planted, Test1) { EXPECT_FALSE(planted(1)); }
TEST(Planted, Test2) { EXPECT_FALSE(planted(2)); }
TEST(Planted, Test3) { EXPECT_FALSE(planted(3)); }
