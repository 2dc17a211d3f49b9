//@ expect: real
//@ stages: explore
//@ args: 0
// An option and its value in two arguments.
#include <charconv>
#include <string_view>
#include <thread>
#include <vector>

int hits;
static int run(bool together)
{
    std::thread t([] {
        hits++; // RACE!(a)
    });
    if (together)
        hits++; // RACE!(a)
    t.join();
    return 0;
}
int main(int argc, char **argv)
{
    std::vector<std::string_view> words(argv + 1, argv + argc);
    unsigned port = 0;
    for (size_t i = 0; i + 1 < words.size(); i++)
        if (words[i] == "--listen-port")
            std::from_chars(words[i + 1].data(), words[i + 1].data() + words[i + 1].size(), port);
    return run(port == 31337);
}
