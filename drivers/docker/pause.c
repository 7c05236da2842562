// SPDX-License-Identifier: Apache-2.0
// Does nothing until it is told to end; reaps what is left to it as the first process of its namespace. No C library.
#include <signal.h>
#include <sys/syscall.h>

#if defined(__x86_64__)
// The kernel aligns the stack for a program's entry point, which differs from the alignment that a function
// expects.
#define ENTRY_POINT __attribute__((noreturn, force_align_arg_pointer))

static long call4(long number, long a, long b, long c, long d) {
    long result;
    register long r10 __asm__("r10") = d;
    __asm__ volatile("syscall" : "=a"(result) : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10) : "rcx", "r11", "memory");
    return result;
}
#elif defined(__aarch64__)
#define ENTRY_POINT __attribute__((noreturn))

static long call4(long number, long a, long b, long c, long d) {
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3) : "memory");
    return x0;
}
#else
#error "the pause program supports only x86-64 and arm64"
#endif

ENTRY_POINT void _start(void) {
    // The first process of a namespace gets no signal it has no handler for, so they are blocked and waited for.
    const unsigned long wanted = 1UL << (SIGTERM - 1) | 1UL << (SIGINT - 1) | 1UL << (SIGCHLD - 1);
    call4(SYS_rt_sigprocmask, SIG_BLOCK, (long)&wanted, 0, sizeof wanted);
    for (;;) {
        const long got = call4(SYS_rt_sigtimedwait, (long)&wanted, 0, 0, sizeof wanted);
        if (got == SIGTERM || got == SIGINT) call4(SYS_exit_group, 0, 0, 0, 0);
        while (call4(SYS_wait4, -1, 0, 1, 0) > 0) {
        }
    }
}
