// SPDX-License-Identifier: Apache-2.0
// Looks up a container's user in its image's /etc/passwd and /etc/group.
#pragma once
#include "drivers/bundle/account_files.h"
#include "drover/exec_process.h"

namespace drover::drivers::oci {

struct ImageUser {
    sdk::ProcessUser ids;
    std::string home = "/";
};

// `user` is "USER[:GROUP]", with names or numbers; empty means root. Numbers need not be listed in the image.
Result<ImageUser> find_image_user(const AccountFiles& files, const std::string& user,
                                  const std::vector<std::string>& group_add);

}  // namespace drover::drivers::oci
