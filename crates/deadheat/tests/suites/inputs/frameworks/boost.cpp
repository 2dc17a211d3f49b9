#define BOOST_TEST_MODULE cases
#ifdef HEADER_ONLY
#include <boost/test/included/unit_test.hpp>
#else
#include <boost/test/unit_test.hpp>
#endif
#include <boost/test/data/test_case.hpp>
#include <pthread.h>
#include <tuple>

namespace utf = boost::unit_test;

int total;
bool is_prepared;

static void *add(void *unused) {
    total++;
    return unused;
}

BOOST_AUTO_TEST_SUITE(outer)
BOOST_AUTO_TEST_SUITE(inner)
BOOST_AUTO_TEST_CASE(racing) {
    pthread_t other;
    pthread_create(&other, nullptr, add, nullptr);
    add(nullptr);
    pthread_join(other, nullptr);
}
BOOST_AUTO_TEST_SUITE_END()
BOOST_AUTO_TEST_CASE(prepares) { is_prepared = true; }
BOOST_AUTO_TEST_CASE(off, *utf::disabled()) { BOOST_FAIL("it is disabled"); }
BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(dependent, *utf::depends_on("outer/prepares") * utf::label("late")) { BOOST_CHECK(is_prepared); }
BOOST_AUTO_TEST_CASE(unmet, *utf::precondition([](utf::test_unit_id) { return false; })) { BOOST_FAIL("it is skipped"); }
BOOST_DATA_TEST_CASE(rows, utf::data::xrange(2)) { BOOST_CHECK(sample == 0); }

using Types = std::tuple<int, std::pair<char, long>>;
BOOST_AUTO_TEST_CASE_TEMPLATE(typed, T, Types) { BOOST_CHECK(sizeof(T) > 1); }
