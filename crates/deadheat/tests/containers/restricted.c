// restricted COMMAND...: runs a command with the answers of Docker's default seccomp profile to the calls that deadheat
// uses, and as the user nobody if it was started as root.
#define _GNU_SOURCE
#include <errno.h>
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NOBODY 65534
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define IF_EQUAL(value, result) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 0, 1), BPF_STMT(BPF_RET | BPF_K, result)

int main(int count, char **words)
{
    struct sock_filter filter[] = {
        LOAD(nr),
        IF_EQUAL(SYS_unshare, SECCOMP_RET_ERRNO | EPERM),
        IF_EQUAL(SYS_mount, SECCOMP_RET_ERRNO | EPERM),
        IF_EQUAL(SYS_setns, SECCOMP_RET_ERRNO | EPERM),
        IF_EQUAL(SYS_clone3, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_personality, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        LOAD(args[0]),
        IF_EQUAL(0, SECCOMP_RET_ALLOW),
        IF_EQUAL(0xffffffff, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    if (count < 2 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) ||
        (getuid() == 0 && (setgroups(0, 0) || setgid(NOBODY) || setuid(NOBODY)))) {
        perror("restricted");
        return 126;
    }
    execvp(words[1], words + 1);
    perror(words[1]);
    return 127;
}
