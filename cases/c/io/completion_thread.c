//@ expect: none
// The threads that tell of completed operations use locks like any other.
#include <aio.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
int told;

static void complete(union sigval value) {
    pthread_mutex_lock(&lock);
    told += value.sival_int;
    pthread_cond_signal(&changed);
    pthread_mutex_unlock(&lock);
}

int main(void) {
    char buffer[8];
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = complete, .sigev_value = {1}};
    struct aiocb block = {.aio_fildes = open("/dev/zero", O_RDONLY), .aio_buf = buffer, .aio_nbytes = 8, .aio_sigevent = event};
    pthread_mutex_lock(&lock);
    aio_read(&block);
    while (told < 1)
        pthread_cond_wait(&changed, &lock);
    lio_listio(LIO_NOWAIT, (struct aiocb *[]){&block}, 1, &event);
    while (told < 3)
        pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
    return aio_return(&block) != 8;
}
