//@ expect: none
// The time-stamp counter advances during a sleep, which takes no real time, however the program reads it.
#include <assert.h>
#include <pthread.h>
#include <unistd.h>
#include <x86intrin.h>

static unsigned long by_assembly(void) {
    unsigned low, high;
    __asm__ volatile("lfence; rdtsc" : "=a"(low), "=d"(high));
    return (unsigned long)high << 32 | low;
}

static unsigned long by_wide_assembly(void) {
    unsigned long low, high;
    __asm__ volatile("rdtscp\n\tlfence" : "=d"(high), "=a"(low) : : "rcx");
    return high << 32 | low;
}

static unsigned long joined_in_assembly(void) {
    unsigned long count;
    __asm__ volatile("rdtsc; shlq $32, %%rdx; orq %%rdx, %0" : "=a"(count) : : "rdx");
    return count;
}

static unsigned long moved_in_assembly(void) {
    unsigned low, high;
    __asm__ volatile(".byte 0x0f, 0x31; movl %%edx, %0; movl %%eax, %1; xorl %%eax, %%eax; cpuid"
                     : "=r"(high), "=r"(low) : : "rax", "rbx", "rcx", "rdx");
    return (unsigned long)high << 32 | low;
}

static void *sleeper(void *unused) {
    unsigned processor;
    unsigned long before[] = {__rdtsc(), __rdtscp(&processor), __builtin_readcyclecounter(), by_assembly(), by_wide_assembly(),
                              joined_in_assembly(), moved_in_assembly()};
    usleep(50000);
    unsigned long after[] = {moved_in_assembly(), __rdtsc(), __rdtscp(&processor), __builtin_readcyclecounter(), by_assembly(),
                             by_wide_assembly(), joined_in_assembly()};
    // Every processor counts at 500 MHz or more. Readings from two different clocks would be far apart.
    for (int i = 0; i < 7; i++)
        assert(after[i] - before[i] > 25000000 && after[i] - before[i] < 100000000000);
    return unused;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, sleeper, NULL);
    pthread_join(thread, NULL);
    return 0;
}
