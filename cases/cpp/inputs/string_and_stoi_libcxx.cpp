//@ expect: real
//@ stages: explore
//@ args: 0
//@ flags: -stdlib=libc++
// A key and a number, taken apart with find, substr and stoi.
#include <string>
#include <thread>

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
    std::string option = argc > 1 ? argv[1] : "";
    auto equals = option.find('=');
    int level = 0;
    try {
        if (equals != std::string::npos && option.substr(0, equals) == "lvl")
            level = std::stoi(option.substr(equals + 1));
    } catch (const std::exception &) {
    }
    return run(level == 4711);
}
