// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/credentials.h"

#include <fmt/ranges.h>

#include <sstream>

namespace drover::sdk::testing {

Result<Credentials> Credentials::parse(const StringMap& status) {
    const auto field = [&](const std::string& name) {
        return std::istringstream(status.contains(name) ? status.at(name) : "");
    };
    const auto ids = [&](const std::string& name) {
        std::set<uint32_t> found;
        auto words = field(name);
        for (uint32_t id = 0; words >> id;) found.insert(id);
        return found;
    };
    Credentials out{.uids = ids("Uid"), .gids = ids("Gid"), .groups = ids("Groups")};
    if (out.uids.empty() || out.gids.empty() || !(field("CapPrm") >> std::hex >> out.permitted) ||
        !(field("CapBnd") >> std::hex >> out.bounding))
        return Error(Code::Internal, "expected Uid, Gid, CapPrm and CapBnd in a process's status");
    field("NoNewPrivs") >> out.no_new_privileges;
    return out;
}

std::string describe_ids(const Credentials& credentials) {
    return fmt::format("UID {} and GID {}", fmt::join(credentials.uids, "/"),
                       fmt::join(credentials.gids, "/"));
}

}  // namespace drover::sdk::testing
