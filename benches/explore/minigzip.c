// zlib's minigzip as `minigzip -d`, so that standard input is all its input.
#define main minigzip
#include "test/minigzip.c"
#undef main

int main(void)
{
    char *arguments[] = {"minigzip", "-d", NULL};
    return minigzip(2, arguments);
}
