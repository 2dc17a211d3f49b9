//@ expect: real
//@ stages: explore
//@ args: 0
// Options are collected in a map and looked up by name.
#include <map>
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
    std::map<std::string, std::string> options;
    for (int i = 1; i + 1 < argc; i += 2)
        options[argv[i]] = argv[i + 1];
    auto mode = options.find("--mode");
    return run(mode != options.end() && mode->second == "lockless");
}
