// Runs a part of deadheat that needs LLVM: `host LIBRARY PART ARGUMENTS...`.
//
// The parts are shared objects with a function `main`. They name no LLVM library, because each toolchain has its own file.
#include <dlfcn.h>
#include <stdio.h>

int main(int count, char **words) {
    if (count < 3) {
        fputs("this program is started by deadheat\n", stderr);
        return 2;
    }
    void *part = dlopen(words[1], RTLD_LAZY | RTLD_GLOBAL) ? dlopen(words[2], RTLD_LAZY) : NULL;
    int (*run)(int, char **) = part ? (int (*)(int, char **))dlsym(part, "main") : NULL;
    if (!run) {
        fprintf(stderr, "%s\n", dlerror());
        return 1;
    }
    return run(count - 2, words + 2);
}
