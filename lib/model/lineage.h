// SPDX-License-Identifier: Apache-2.0
// The value by which a client refuses the servers from before a restore (server-lite/state/log_identity.h).
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

#include <fmt/format.h>

namespace drover::model {

inline constexpr const char* kLineageFile = "lineage";  // in the client's state directory

// States that the log was the cluster's current one at `time_ns`.
inline std::string format_lineage(std::string_view cluster_id, std::string_view log_id, int64_t time_ns) {
    return fmt::format("{}/{}/{}", cluster_id, log_id, time_ns);
}

}  // namespace drover::model
