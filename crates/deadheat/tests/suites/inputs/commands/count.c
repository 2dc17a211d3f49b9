// Reads the file that its first argument names, or standard input for "-". If that begins with "race", two threads race on `total`.
// A second argument names an output, which must not exist yet. Each run appends a byte to the file in $STARTS.
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int total;
static int is_racy;
static pthread_mutex_t guard = PTHREAD_MUTEX_INITIALIZER;

static void *add(void *unused) {
    if (!is_racy)
        pthread_mutex_lock(&guard);
    total++;
    if (!is_racy)
        pthread_mutex_unlock(&guard);
    return unused;
}

int main(int count, char **words) {
    char line[16] = "";
    FILE *input = strcmp(words[1], "-") ? fopen(words[1], "r") : stdin;
    if (!input || !fgets(line, sizeof line, input))
        return 2;
    if (count > 2 && open(words[2], O_WRONLY | O_CREAT | O_EXCL, 0644) < 0)
        return 3;
    if (getenv("STARTS"))
        fputc('.', fopen(getenv("STARTS"), "a"));
    is_racy = strncmp(line, "race", 4) == 0;
    pthread_t threads[2];
    for (int i = 0; i < 2; i++)
        pthread_create(&threads[i], 0, add, 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], 0);
    printf("read %s", line);
    return strncmp(line, "fail", 4) == 0 ? 4 : 0;
}
