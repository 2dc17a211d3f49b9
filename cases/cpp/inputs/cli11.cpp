//@ expect: real
//@ stages: explore
//@ args: 0
// CLI11 parses a flag and a number.
#include <CLI/CLI.hpp>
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
    CLI::App app{"Counts in two threads"};
    std::string input;
    bool is_unlocked = false;
    int batch = 1;
    app.add_option("input", input, "The input");
    app.add_flag("--no-lock", is_unlocked, "Leave the lock out");
    app.add_option("-b,--batch", batch, "Items at a time");
    CLI11_PARSE(app, argc, argv);
    return run(is_unlocked && batch == 768);
}
