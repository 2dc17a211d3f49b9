// One function is written in file-scope assembly.
#include <pthread.h>

__asm__(".text\n.globl twice\n.type twice,@function\ntwice: lea (%rdi,%rdi),%eax\nret\n.size twice,.-twice");
int twice(int);
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int total;

static void *add(void *unused) {
    pthread_mutex_lock(&lock);
    total += twice(2);
    pthread_mutex_unlock(&lock);
    return 0;
}

int main(void) {
    pthread_t other;
    pthread_create(&other, 0, add, 0);
    add(0);
    pthread_join(other, 0);
    return total != 8;
}
