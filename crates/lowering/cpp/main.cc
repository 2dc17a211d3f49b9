// The C++ side of the lowering worker. `pass/cpp/host.c` runs it.
#include "debug_information.cc"

extern "C" uint8_t dh_lowering_main();

__attribute__((visibility("default"))) int main(int, char **) { return dh_lowering_main(); }
