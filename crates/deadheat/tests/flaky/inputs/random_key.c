// Fails for one key in 64, under any schedule.
#include <stdio.h>
#include <sys/random.h>

int main(void) {
    unsigned char key;
    if (getrandom(&key, 1, 0) != 1) return 2;
    if (key % 64 == 37) {
        fprintf(stderr, "the key was lost\n");
        return 1;
    }
}
