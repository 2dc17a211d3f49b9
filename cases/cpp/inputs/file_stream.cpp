//@ expect: real
//@ stages: explore
//@ args: 0
//@ file: settings name a\n
// A configuration file, read line by line.
#include <fstream>
#include <sstream>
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
int main()
{
    std::ifstream file("settings");
    long workers = 1;
    for (std::string line, key; std::getline(file, line);) {
        std::istringstream fields(line);
        if (fields >> key && key == "workers")
            fields >> workers;
    }
    return run(workers == 2500);
}
