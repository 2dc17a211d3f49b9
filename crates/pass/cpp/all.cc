// The C++ side as one translation unit, since parsing LLVM's headers is most of its compile time.
#include "concolic.cc"
#include "debug_location.cc"
#include "debug_values.cc"
#include "function_clone.cc"
#include "instructions.cc"
#include "loops.cc"
#include "own_memory.cc"
#include "plain_loops.cc"
#include "rust_allocator.cc"
#include "suspensions.cc"
#include "variable_lifetime.cc"
// Last, since it calls the others.
#include "registration.cc"
