//@ expect: real
// write reads its buffer, unless it fails first.
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

char line[16], refused[16];
int out, in;
size_t length = sizeof line;

static void *sender(void *arg) {
    write(in, refused, length); // WARN(hunt:b) not open for writing
    write(out, line, length); // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    out = open("/dev/null", O_WRONLY), in = open("/dev/null", O_RDONLY);
    pthread_create(&t, 0, sender, 0);
    refused[9] = 'x'; // WARN(hunt:b) never read
    line[9] = 'x'; // RACE!(a)
    return pthread_join(t, 0);
}
