//@ expect: real
// Functions of the C library write their results where another thread reads.
#include <iconv.h>
#include <pthread.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <wchar.h>

static struct passwd user;
static struct rusage usage;
static wchar_t wide[8];
static char recoded[8], *line;
static size_t room;
static volatile long sink;

static void *fill(void *file) {
    char scratch[1024], *from = "abc", *to = recoded;
    size_t left = 3, space = sizeof recoded;
    struct passwd *found;
    getpwuid_r(0, &user, scratch, sizeof scratch, &found); // RACE!(user)
    getrusage(RUSAGE_SELF, &usage);                        // RACE!(usage)
    mbstowcs(wide, "abc", 8);                              // RACE!(wide)
    iconv_t converter = iconv_open("UTF-8", "ASCII");
    iconv(converter, &from, &left, &to, &space); // RACE!(recoded)
    iconv(converter, NULL, NULL, NULL, NULL);
    getline(&line, &room, file); // RACE!(room)
    return NULL;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, fill, fmemopen("ab\n", 3, "r"));
    sink = user.pw_uid;    // RACE!(user)
    sink = usage.ru_nvcsw; // RACE!(usage)
    sink = wide[2];        // RACE!(wide)
    sink = wide[5];
    sink = recoded[2]; // RACE!(recoded)
    sink = recoded[3];
    sink = room; // RACE!(room)
    pthread_join(thread, NULL);
}
