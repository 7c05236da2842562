// SPDX-License-Identifier: Apache-2.0
#include "base/code_pages.h"

#include <elf.h>
#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/files.h"

namespace drover {
namespace {

bool has_debugger() {
    const auto status = read_file("/proc/self/status");
    return status && status->find("TracerPid:\t0\n") == std::string::npos;
}

int release_segments(dl_phdr_info* object, size_t, void*) {
    const auto page = static_cast<uintptr_t>(::sysconf(_SC_PAGESIZE));
    for (int i = 0; i < object->dlpi_phnum; ++i) {
        const auto& segment = object->dlpi_phdr[i];
        // Writable segments hold this process's own values, including relocated constants.
        if (segment.p_type != PT_LOAD || (segment.p_flags & PF_W) != 0) continue;
        const uintptr_t address = object->dlpi_addr + segment.p_vaddr;
        const uintptr_t begin = address & ~(page - 1);
        const uintptr_t end = (address + segment.p_filesz + page - 1) & ~(page - 1);
        ::madvise(reinterpret_cast<void*>(begin), end - begin, MADV_DONTNEED);
    }
    return 1;  // stops after the program itself: libraries are shared with other processes
}

}  // namespace

void release_code_pages() {
    if (has_debugger()) return;  // dropping code pages would remove its breakpoints
    ::dl_iterate_phdr(release_segments, nullptr);
}

}  // namespace drover
