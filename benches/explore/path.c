// A path of BRANCHES different branches on the bytes of its input, round and round; all bytes go into a sum.
#include "text.h"

int main(void)
{
    size_t length = read_text();
    unsigned equal = 0, sum = 0;
    for (size_t i = 0; i < length; i++)
        sum += text[i];
    for (size_t i = 0; length && i < BRANCHES; i++)
        if ((unsigned char)text[i % length] == (unsigned char)('c' + i / length)) equal++;
    printf("%u %u\n", equal, sum);
    return 0;
}
