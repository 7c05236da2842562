// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_memory.h"

#include <cstddef>

// Weak, because tests and sanitized builds do not link jemalloc.
extern "C" int mallctl(const char* name, void* old_value, size_t* old_size, void* new_value, size_t new_size)
    __attribute__((weak));

namespace drover::daemon {

void return_free_memory_in_background() {
    if (mallctl == nullptr) return;
    size_t threads = 1;
    mallctl("max_background_threads", nullptr, nullptr, &threads, sizeof threads);
    bool enabled = true;
    mallctl("background_thread", nullptr, nullptr, &enabled, sizeof enabled);
}

}  // namespace drover::daemon
