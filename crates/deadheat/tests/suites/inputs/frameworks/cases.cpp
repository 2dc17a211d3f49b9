// The same test cases for doctest and, with -DCATCH, for Catch2. Their names need escaping on a command line.
#ifdef CATCH
#define CATCH_CONFIG_MAIN
#include CATCH
#else
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>
#endif
#include <thread>

int counter;

TEST_CASE("counts, in parallel [1]") {
  std::thread other([] { counter++; });
  counter++;
  other.join();
}
TEST_CASE("counts") { CHECK(counter == 0); }
TEST_CASE("#1 a\\b") { CHECK(counter == 0); }
TEST_CASE("~Queue()") { CHECK(counter == 0); }
TEST_CASE("-1 fails") { CHECK(counter == 1); }
// As patterns, these would also select the racy test case.
TEST_CASE("counts? in parallel [1]") { CHECK(counter == 0); }
TEST_CASE("*parallel [1]") { CHECK(counter == 0); }
TEST_CASE("exclude:counts") { CHECK(counter == 0); }
TEST_CASE("- \"caf\xc3\xa9\"") { CHECK(counter == 0); }
