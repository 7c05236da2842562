// SPDX-License-Identifier: Apache-2.0
// Builds and caches the files from which a guest boots: its kernel, and an initrd with the init program and
// the kernel's modules.
#pragma once
#include <mutex>

#include "drivers/microvm/launch.h"

namespace drover::microvm {

// Returns a text that changes when the file is replaced.
std::string file_identity(const std::string& path);

class BootFiles {
 public:
    // Sets the machine's kernel and initrd, which depend on its backend, to files below `cache_dir`. Entries
    // that were not used for a day are deleted. Thread-safe; a crash leaves no partial entry.
    Status prepare(const std::string& cache_dir, const std::string& kernel, Machine& machine);

 private:
    std::mutex mutex_;
};

}  // namespace drover::microvm
