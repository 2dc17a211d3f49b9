//@ expect: real
// The bytes of a stream of the random device decide how long the run is, so a proof repeats only if they do.
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int counter;

static void *work(void *unused) {
    unsigned char rounds[3] = {0};
    FILE *device = fopen("/dev/urandom", "rb");
    if (fread(rounds, 1, 1, device) != 1 || read(fileno(device), rounds + 1, 1) != 1) return unused;
    rounds[2] = fgetc(device);
    fclose(device);
    for (int round = rounds[0] + rounds[1] + rounds[2]; round > 0; round--) {
        pthread_mutex_lock(&lock);
        pthread_mutex_unlock(&lock);
    }
    counter++; // RACE!(a)
    return unused;
}

int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, work, 0);
    pthread_create(&b, 0, work, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
}
