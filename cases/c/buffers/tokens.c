//@ expect: real
// strtok reads the token that it gives back; getaddrinfo writes its result.
#include <netdb.h>
#include <pthread.h>
#include <string.h>

char line[] = "one two";
struct addrinfo *found;

static void *parse(void *arg) {
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST};
    getaddrinfo("127.0.0.1", 0, &hints, &found); // RACE!(found)
    return strtok(line, " "); // RACE!(line)
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, parse, 0);
    line[0] = 'O'; // RACE!(line)
    found = 0; // RACE!(found)
    return pthread_join(t, 0);
}
