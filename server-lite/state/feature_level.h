// SPDX-License-Identifier: Apache-2.0
// Reads the replicated feature level. leader/upgrade_watcher.h raises it.
#pragma once
#include "model/feature_level.h"
#include "server-lite/state/state.h"

namespace drover::server::state {

inline uint32_t feature_level(const State& of) {
    return of.features ? of.features->level() : model::kBaseFeatureLevel;
}

// Returns the servers recorded in the state, including stopped ones. The list is empty if the cluster uses
// Raft rather than etcd, or is still at the base feature level.
inline const google::protobuf::RepeatedPtrField<cmd::KnownServer>& known_servers(const State& of) {
    return (of.features ? *of.features : cmd::FeatureLevel::default_instance()).servers();
}

// Fails if this drover version is too old for a state at feature level `level`.
inline Status check_supported(uint32_t level) {
    if (level <= model::kFeatureLevel) return {};
    return make_error(
        Code::Unimplemented,
        "the state uses feature level {}, and this version supports up to {}: use a newer drover", level,
        model::kFeatureLevel);
}

}  // namespace drover::server::state
