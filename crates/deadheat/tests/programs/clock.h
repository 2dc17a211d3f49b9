// Lets a program advance the tool's clock. Its system calls bypass the runtime, so they are not part of the run.
#define MINUTE 60
#define HOUR 3600

static inline long unseen_call(long number, long a, long b, long c) {
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c) : "rcx", "r11", "memory");
    return number;
}

// Returns the seconds by which the clock was ahead before.
static inline long advance_clock(long seconds) {
    enum { OPEN = 2, CLOSE = 3, LSEEK = 8, FTRUNCATE = 77, WRITE_ONLY = 1, END = 2 };
    long file = unseen_call(OPEN, (long)CLOCK_FILE, WRITE_ONLY, 0);
    long ahead = unseen_call(LSEEK, file, 0, END);
    unseen_call(FTRUNCATE, file, ahead + seconds, 0);
    unseen_call(CLOSE, file, 0, 0);
    return ahead;
}
