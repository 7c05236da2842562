// SPDX-License-Identifier: Apache-2.0
// Defines the functions that Debian 12's libraries use and glibc 2.34 lacks (tools/packaging/README.md). They
// are weak, so that a fully static program can also link glibc's.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

// Pulls this file from a static library, with --undefined. The C++ runtime is linked too late to do that.
const char drover_glibc_compat = 0;

__attribute__((weak)) void arc4random_buf(void* buffer, size_t size) {
    for (size_t filled = 0; filled < size;) {
        const ssize_t count = getrandom((char*)buffer + filled, size - filled, 0);
        if (count < 0 && errno != EINTR) abort();  // callers cannot handle a failure
        if (count > 0) filled += (size_t)count;
    }
}

__attribute__((weak)) uint32_t arc4random(void) {
    uint32_t value = 0;
    arc4random_buf(&value, sizeof value);
    return value;
}

#if __GLIBC_PREREQ(2, 35)  // an unwinder that was built with an older glibc does not call it
struct Search {
    uintptr_t address;
    uintptr_t eh_frame;
};

static int search_object(struct dl_phdr_info* object, size_t size, void* data) {
    (void)size;
    struct Search* search = data;
    int found = 0;
    search->eh_frame = 0;
    for (size_t i = 0; i < object->dlpi_phnum; ++i) {
        const ElfW(Phdr)* segment = &object->dlpi_phdr[i];
        const uintptr_t start = object->dlpi_addr + segment->p_vaddr;
        if (segment->p_type == PT_LOAD && search->address - start < segment->p_memsz) found = 1;
        if (segment->p_type == DLFO_EH_SEGMENT_TYPE) search->eh_frame = start;
    }
    return found;
}

// Sets only dlfo_eh_frame, which is all that libgcc's unwinder reads on x86-64 and arm64.
__attribute__((weak)) int _dl_find_object(void* address, struct dl_find_object* result) {
    struct Search search = {.address = (uintptr_t)address};
    if (!dl_iterate_phdr(search_object, &search)) return -1;
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the loader reports addresses as integers
    *result = (struct dl_find_object){.dlfo_eh_frame = (void*)search.eh_frame};
    return 0;
}
#endif
