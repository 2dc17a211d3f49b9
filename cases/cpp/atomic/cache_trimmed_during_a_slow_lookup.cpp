//@ expect: atomicity
// A background thread trims the cache after 8,000 idle rounds. A look-up that is slow between its two steps then loses its entry.
#include <atomic>
#include <cassert>
#include <thread>

static std::atomic<int> entries{1}, rounds;
static std::atomic<bool> is_over;

int main() {
    std::thread janitor([] {
        while (!is_over)
            if (++rounds == 8000) entries = 0;
    });
    if (entries > 0) assert(entries-- > 0);
    is_over = true;
    janitor.join();
}
