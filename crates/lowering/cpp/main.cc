// The worker for a version of LLVM other than the one that deadheat was built with.
#include "debug_information.cc"

extern "C" uint8_t dh_lowering_main();

int main() { return dh_lowering_main(); }
