//@ expect: deadlock
// A statistics timer reads the table under its lock. The test is over long before the first tick, unless a thread is slow.
#include <csignal>
#include <map>
#include <mutex>
#include <thread>
#include <unistd.h>

static std::mutex table_lock;
static std::map<int, int> table;
static size_t reported;

static void report(int) {
    std::lock_guard lock(table_lock);
    reported = table.size();
}

static void insert(int key) {
    std::lock_guard lock(table_lock);
    table[key]++;
}

int main() {
    std::signal(SIGALRM, report);
    ualarm(250000, 250000);
    std::thread other(insert, 1);
    insert(2);
    other.join();
}
