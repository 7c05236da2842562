// SPDX-License-Identifier: Apache-2.0
#include "agent/task/shutdown_times.h"

#include "base/directory.h"
#include "base/strings.h"

namespace drover::agent {

int64_t shutdown_time(const std::string& boot_id) {
    const auto dir = Directory::open(std::string(kShutdownsDir) + "/");
    if (!dir || boot_id.empty()) return 0;
    const auto file = dir->find(replace_all(boot_id, "-", ""));
    return file ? file->modified_ns : 0;
}

}  // namespace drover::agent
