// The first argument says how the program uses the second.
#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

char *volatile sink;

__attribute__((noinline)) static void scan(void) { sink = environ[0]; }

__attribute__((noinline)) static void match(const char *pattern)
{
    glob_t found;
    glob(pattern, 0, 0, &found);
}

__attribute__((noinline)) static void open_directly(const char *path)
{
    long number = SYS_open;
    __asm__ volatile("syscall" : "+a"(number) : "D"(path), "S"(0) : "rcx", "r11", "memory");
}

// The pass cannot send this instruction through the runtime, because it is not alone in its statement.
__attribute__((noinline)) static void open_in_sequence(const char *path)
{
    long number = SYS_open;
    __asm__ volatile("xor %%esi, %%esi; syscall" : "+a"(number) : "D"(path) : "rsi", "rcx", "r11", "memory");
}

int main(int count, char **words)
{
    const char *name = words[count - 1];
    char temporary[] = "made-XXXXXX";
    struct stat status;
#define ON(word) if (strcmp(words[1], #word) == 0)
    ON(fopen) fopen(name, "r");
    ON(open) open(name, O_RDONLY);
    ON(openat) openat(open("data", O_PATH), name, O_RDONLY);
    ON(chdir) chdir("data"), open(name, O_RDONLY);
    ON(syscall) syscall(SYS_openat, AT_FDCWD, name, O_RDONLY);
    ON(rename) rename(name, "moved"), open("moved", O_RDONLY), rename("moved", name);
    ON(stat) stat(name, &status), stat((char *)8, &status);
    ON(access) access(name, F_OK);
    ON(list) opendir(name);
    ON(temporary) mkstemp(temporary), open(temporary, O_RDONLY), unlink(temporary);
    ON(getenv) sink = getenv(name);
    ON(scan) scan();
    ON(glob) match(name);
    ON(assembly) open_directly(name);
    ON(sequence) open_in_sequence(name);
    ON(system) system(name);
}
