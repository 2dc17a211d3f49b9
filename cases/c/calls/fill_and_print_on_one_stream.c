//@ expect: none
// One thread reads a record into a buffer, and another writes that buffer to the same stream. The stream's lock keeps them apart.
#include <pthread.h>
#include <stdio.h>

static char record[16] = "first";
static FILE *journal;
char message[] = "reloaded";

static void *reload(void *unused) {
    fseek(journal, 0, SEEK_SET);
    fread(record, 1, 5, journal);
    fputs(message, stderr);
    return unused;
}

int main(void) {
    journal = tmpfile();
    fputs("older older older older", journal);
    pthread_t thread;
    pthread_create(&thread, NULL, reload, NULL);
    fwrite(record, 1, 5, journal);
    fprintf(journal, "<%s>", record);
    pthread_join(thread, NULL);
}
