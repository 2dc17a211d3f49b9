//@ expect: real
//@ flags: -std=c++14
// Before C++20, libstdc++ has compiled these members of std::string itself.
#include <string>
#include <thread>

static std::string name = "left";
static volatile size_t found;

int main() {
    std::thread writer([] { name.replace(1, 1, "i"); }); // RACE!(a)
    std::thread reader([] { found = name.find('t'); });  // RACE!(a)
    writer.join();
    reader.join();
}
