// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/log_identity.h"

#include "base/strings.h"
#include "model/lineage.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {
namespace {

int64_t last_restore_time(const State& state) {
    return state.last_restore ? state.last_restore->time() : 0;
}

}  // namespace

const std::string& log_id(const State& state) {
    return (state.features ? *state.features : cmd::FeatureLevel::default_instance()).log_id();
}

std::string log_lineage(const State& state) {
    if (log_id(state).empty() || !state.last_restore) return "";
    return model::format_lineage(state.cluster_id, log_id(state), last_restore_time(state));
}

Status check_lineage(const State& state, std::string_view of_client) {
    const auto parts = split(of_client, '/');
    if (parts.size() < 3 || parts[0] != state.cluster_id || log_id(state).empty() ||
        parts[1] == log_id(state) || parse_int(parts[2]).value_or(0) <= last_restore_time(state))
        return {};
    return Error(Code::Unavailable,
                 "this server is from before a restore that the node has followed to other servers. To use "
                 "it anyway, stop the node's agent, remove client/lineage from its data_dir, and start it");
}

}  // namespace drover::server
