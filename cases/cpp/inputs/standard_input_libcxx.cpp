//@ expect: real
//@ stages: explore
//@ args: 0
//@ flags: -stdlib=libc++
// A command and its operand from std::cin.
#include <iostream>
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
    std::string command;
    int amount = 0;
    std::cin >> command >> amount;
    return run(command == "withdraw" && amount == 9050);
}
