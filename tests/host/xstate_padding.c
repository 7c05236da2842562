// SPDX-License-Identifier: Apache-2.0
// Preloaded into user-mode Linux, whose register buffer is too small for CPUs with AMX. The host accepts only
// a full-size buffer. The added registers are unused, since a process must ask for permission to use them.
#define _GNU_SOURCE
#include <cpuid.h>
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*real_ptrace)(int, int, void*, void*);
static unsigned host_size;
static char buffer[1 << 16];  // the kernel's stacks are small, and it has only one CPU

__attribute__((constructor)) static void initialize(void) {
    real_ptrace = (long (*)(int, int, void*, void*))dlsym(RTLD_NEXT, "ptrace");
    unsigned unused = 0;
    __get_cpuid_count(0xd, 0, &unused, &host_size, &unused, &unused);
}

long ptrace(int request, int pid, void* address, void* data) {
    const struct iovec* given = data;
    if (request != PTRACE_SETREGSET || (long)address != NT_X86_XSTATE || given->iov_len >= host_size ||
        host_size > sizeof buffer)
        return real_ptrace(request, pid, address, data);
    memcpy(buffer, given->iov_base, given->iov_len);
    struct iovec padded = {buffer, host_size};
    return real_ptrace(request, pid, address, &padded);
}
