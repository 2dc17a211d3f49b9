// Natively, both threads find the flag clear while the other fills the table.
#include <pthread.h>
#include <stdatomic.h>

static atomic_int is_filled;
int table;

static void *look_up(void *unused) {
    if (!is_filled) {
        table = 1;
        is_filled = 1;
    }
    return unused;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, look_up, NULL);
    pthread_create(&second, NULL, look_up, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
}
