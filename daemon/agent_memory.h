// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace drover::daemon {

// Starts a thread of the allocator that returns freed memory to the kernel. Otherwise only later allocations
// do that, and an agent keeps the memory of its last burst of work. Does nothing without jemalloc.
void return_free_memory_in_background();

}  // namespace drover::daemon
