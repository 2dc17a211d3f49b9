// Each argument names a test. The registrations stand for those of a test framework.
#include <cstring>

struct Shape {
    virtual int sides() const { return 0; }
    virtual int corners() const { return 0; }
};
struct Square : Shape {
    int sides() const override { return 4; }
};

volatile int sink;

void edited() { sink = 1; }
void virtual_call()
{
    Square square;
    Shape *volatile shape = &square;
    sink = shape->corners();
}
void nothing() {}

struct Registration {
    const char *name, *file;
    int line;
    void (*test)();
    Registration(const char *name, void (*test)(), const char *file, int line);
};
Registration *tests[3];
int count;
Registration::Registration(const char *name, void (*test)(), const char *file, int line)
    : name(name), file(file), line(line), test(test)
{
    tests[count++] = this;
    sink = 0;
}
#define TEST(name) static Registration registered_##name(#name, name, __FILE__, __LINE__)
TEST(edited);
TEST(virtual_call);
TEST(nothing);

int main(int, char **words)
{
    for (Registration *test : tests)
        if (std::strcmp(test->name, words[1]) == 0) test->test();
}
