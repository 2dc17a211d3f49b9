//@ expect: real
//@ stages: explore
//@ args: 0
//@ flags: -stdlib=libc++
// A command is looked up by its hash, and so is a number.
#include <cstdlib>
#include <string>
#include <thread>
#include <unordered_map>

#if _LIBCPP_VERSION >= 210000
// Debian 12's shared libc++ is older than its headers, and lacks this function.
std::size_t std::__hash_memory(_LIBCPP_NOESCAPE const void *bytes, std::size_t size) noexcept
{
    return __murmur2_or_cityhash<size_t>()(bytes, size);
}
#endif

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
    std::unordered_map<std::string, int> commands{{"start", 1}, {"rebalance", 2}};
    std::unordered_map<int, bool> is_shared{{12, false}, {5309, true}, {77, false}};
    for (int i = 0; i < 40; i++)
        commands["job" + std::to_string(i)] = 0;
    auto command = commands.find(argc > 2 ? argv[1] : "");
    return run(command != commands.end() && command->second == 2 && is_shared[std::atoi(argv[2])]);
}
