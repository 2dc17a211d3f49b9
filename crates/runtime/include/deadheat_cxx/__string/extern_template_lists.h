// Has libc++'s std::string compiled with the program, so that its accesses are checked.
#define _LIBCPP_STRING_V1_EXTERN_TEMPLATE_LIST(Function, Character)
#define _LIBCPP_STRING_UNSTABLE_EXTERN_TEMPLATE_LIST(Function, Character)
