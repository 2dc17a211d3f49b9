// What the generated programs share. It is valid C and C++.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>
#include <wchar.h>
#ifdef __cplusplus
#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <fstream>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <regex>
#include <set>
#include <shared_mutex>
#include <sstream>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>
#if __cplusplus >= 202002L
#include <barrier>
#include <latch>
#include <semaphore>
#endif
#if _LIBCPP_VERSION >= 210000
// Debian 12's shared libc++ is older than its headers, and lacks this function.
std::size_t std::__hash_memory(_LIBCPP_NOESCAPE const void *bytes, std::size_t size) noexcept {
    return __murmur2_or_cityhash<size_t>()(bytes, size);
}
#endif
#endif

// The optimiser must keep whatever is stored here.
static __thread volatile long sink;
static pthread_t first_thread;
static char directory[] = "/tmp/differential-XXXXXX";

static const char *path(const char *name) {
    static __thread char paths[2][64];
    static __thread int turn;
    turn = !turn;
    snprintf(paths[turn], sizeof paths[turn], "%s/%s", directory, name);
    return paths[turn];
}

static void create(const char *name) { close(open(path(name), O_CREAT | O_WRONLY, 0600)); }

static void send_byte(int descriptor) { sink = write(descriptor, "x", 1); }

static void receive_byte(int descriptor) {
    char byte;
    sink = read(descriptor, &byte, 1);
}

// A descriptor from which this text can be read.
static int holding(const char *text) {
    int ends[2];
    sink = socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    sink = write(ends[1], text, strlen(text));
    return ends[0];
}

static int listening(struct sockaddr_in *address) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t size = sizeof *address;
    address->sin_family = AF_INET;
    address->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    sink = bind(listener, (struct sockaddr *)address, size) + listen(listener, 1);
    getsockname(listener, (struct sockaddr *)address, &size);
    return listener;
}

static int by_value(const void *a, const void *b) { return *(const int *)a - *(const int *)b; }

static int run(void (*set_up)(void), void *(*first)(void *), void *(*second)(void *)) {
    pthread_t second_thread;
    void *has_joined_first;
    if (!mkdtemp(directory)) return 2;
    create("unrelated");
    set_up();
    pthread_create(&first_thread, NULL, first, NULL);
    pthread_create(&second_thread, NULL, second, NULL);
    pthread_join(second_thread, &has_joined_first);
    if (!has_joined_first) pthread_join(first_thread, NULL);
    const char *names[] = {"unrelated", "message", "draft", "lock", "own"};
    for (int n = 0; n < 5; n++) unlink(path(names[n]));
    rmdir(directory);
    return 0;
}
