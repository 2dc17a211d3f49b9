// Waits for the server at the socket file in its argument, and sends one request on each of two connections.
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

int main(int count, char **words) {
    struct sockaddr_un address = {AF_UNIX};
    strcpy(address.sun_path, words[1]);
    int connections[2];
    char byte = 'x';
    for (int i = 0; i < 2; i++) {
        connections[i] = socket(AF_UNIX, SOCK_STREAM, 0);
        for (int tries = 0; connect(connections[i], (void *)&address, sizeof address); tries++)
            if (usleep(10000) || tries > 6000)
                return 1;
    }
    for (int i = 0; i < 2; i++)
        if (write(connections[i], &byte, 1) != 1 || read(connections[i], &byte, 1) != 1)
            return 1;
}
