// Fails if a minute ends while it sleeps.
#include <stdio.h>
#include <time.h>
#include <unistd.h>

int main(void) {
    time_t before = time(NULL);
    usleep(1000);
    if (time(NULL) / 60 != before / 60) {
        fprintf(stderr, "the entry is in another file\n");
        return 1;
    }
}
