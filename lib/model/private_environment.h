// SPDX-License-Identifier: Apache-2.0
// A run's private environment is stored as a variable, so that key rotation, backups and quotas cover it. No
// user can read, list or write such a variable.
#pragma once
#include <string>
#include <string_view>

namespace drover::model {

inline constexpr size_t kPrivateEnvironmentBytesMax = 512u << 10;

inline std::string private_environment_path(std::string_view id) {
    return "nomad/environments/" + std::string(id);
}

inline bool is_private_environment_path(std::string_view path) {
    return path.starts_with("nomad/environments/");
}

}  // namespace drover::model
