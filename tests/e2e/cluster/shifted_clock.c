// SPDX-License-Identifier: Apache-2.0
// A preloaded library that shifts a process's wall clock by the seconds in /etc/clock-offset, which can
// change at any time. Time namespaces cannot shift the wall clock. File times and the monotonic clocks stay
// real.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

// Looks up on first use, because other libraries' constructors may run before this one's.
#define FIND_REAL(name)        \
    static typeof(name)* real; \
    if (!real) real = dlsym(RTLD_NEXT, #name)

static const int64_t kNoOffset = 0;
static const volatile int64_t* offset = &kNoOffset;

__attribute__((constructor)) static void map_offset(void) {
    const int fd = open("/etc/clock-offset", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return;
    const void* mapped = mmap(NULL, sizeof(*offset), PROT_READ, MAP_SHARED, fd, 0);
    if (mapped != MAP_FAILED) offset = mapped;
    close(fd);
}

int clock_gettime(clockid_t clock, struct timespec* now) {
    FIND_REAL(clock_gettime);
    const int result = real(clock, now);
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += *offset;
    return result;
}

int gettimeofday(struct timeval* now, void* zone) {
    FIND_REAL(gettimeofday);
    const int result = real(now, zone);
    now->tv_sec += *offset;
    return result;
}

time_t time(time_t* out) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (out) *out = now.tv_sec;
    return now.tv_sec;
}

// Converts a deadline to the kernel's clock. A value of less than 30 years is taken to be monotonic.
static struct timespec unshifted(struct timespec deadline) {
    if (deadline.tv_sec > 1000000000 && deadline.tv_sec < INT64_MAX / 2) deadline.tv_sec -= *offset;
    return deadline;
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, const struct timespec* until) {
    FIND_REAL(pthread_cond_timedwait);
    const struct timespec deadline = unshifted(*until);
    return real(condition, mutex, &deadline);
}

// gRPC waits on futexes directly.
long syscall(long number, ...) {
    FIND_REAL(syscall);
    long args[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; ++i) args[i] = va_arg(list, long);
    va_end(list);
    struct timespec deadline;
    if (number == SYS_futex && (args[1] & FUTEX_CLOCK_REALTIME) && args[3]) {
        deadline = unshifted(*(const struct timespec*)args[3]);
        args[3] = (long)&deadline;
    }
    return real(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}
