// A wake-up is lost at a condition variable whose memory once belonged to other blocks.
#include <atomic>
#include <condition_variable>
#include <map>
#include <mutex>
#include <string>
#include <thread>

static int parse_options() {
    std::map<int, std::string> seen;
    for (int i = 0; i < 200; i++) seen[i] = "on";
    return seen.size();
}

struct Feed {
    char window[2000];
    std::mutex lock;
    std::condition_variable filled;
    std::atomic<bool> ready{false};
};

int main() {
    if (!parse_options()) return 2;
    Feed *feed = new Feed;
    std::thread source([feed] {
        feed->ready = true;
        feed->filled.notify_one();
    });
    {
        std::unique_lock hold(feed->lock);
        feed->filled.wait(hold, [feed] { return feed->ready.load(); });
    }
    source.join();
    delete feed;
}
