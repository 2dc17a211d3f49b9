//@ expect: real
//@ stages: explore
//@ args: 0
// A string stream reads two numbers and the character between them.
#include <sstream>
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
    std::stringstream text;
    text << (argc > 1 ? argv[1] : "");
    int width = 0, height = 0;
    char between = 0;
    text >> width >> between >> height;
    return run(text && between == 'x' && width == 640 && height == 48);
}
