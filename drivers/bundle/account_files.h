// SPDX-License-Identifier: Apache-2.0
// A container's /etc/passwd and /etc/group.
#pragma once
#include "drivers/common/command_path.h"
#include "drover/types.h"

namespace drover::drivers::oci {

inline constexpr uint64_t kAccountFileBytesMax = 4 << 20;

struct AccountFiles {
    std::string passwd, group;

    // A missing file is empty.
    static Result<AccountFiles> read(const std::vector<ViewEntry>& view);

    // Adds the task's account, if it has one. Returns the files that changed, by their name in /etc.
    sdk::StringMap add_account(const sdk::TaskConfig& task);
};

}  // namespace drover::drivers::oci
