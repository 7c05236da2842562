// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/servers.h"

#include "server-lite/leader/core.h"

namespace drover::server {

std::vector<std::string> server_addresses(const Core& core) {
    std::vector<std::string> out;
    const auto own_id = core.log->standing().id;
    for (const auto& peer : core.log->peers()) {
        auto address = peer.id == own_id ? core.rpc_address() : peer.address;
        if (!address.empty()) out.push_back(std::move(address));
    }
    return out;
}

std::string leader_address(const Core& core) {
    const auto standing = core.log->standing();
    if (!standing.leader) return "";
    return standing.leader->id == standing.id ? core.rpc_address() : standing.leader->address;
}

Status server_health(const Core& core) {
    const auto standing = core.log->standing();
    if (!standing.failure.empty()) return Error(Code::Unavailable, standing.failure);
    if (!standing.leader) return Core::not_leading();
    if (standing.outdated) return Error(Code::Unavailable, "the server is catching up with its leader");
    return {};
}

}  // namespace drover::server
