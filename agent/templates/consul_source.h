// SPDX-License-Identifier: Apache-2.0
// What templates ask of Consul: its keys, its catalogue, the certificates of its authority. For
// Follower.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>

#include "agent/common/strand.h"
#include "base/result.h"
#include "template/sources.h"

namespace drover::ports {
class CancelToken;
}

namespace drover::agent {

class ConsulClient;

// Where the question is answered, with its query; empty: not there. Pure.
std::string consul_path(const templates::Dependency& question);

// `done` is called on the strand, once, never inside this call; `index` is for the next question. With
// the index of an answer it waits for a newer one.
struct ConsulAsker {
    std::shared_ptr<const ConsulClient> consul;
    std::string token = {};    // of who asks; empty: the agent
    int64_t max_stale_ns = 0;  // 0: only the leader may respond
};
void ask_consul(ConsulAsker asker, const Strand& strand, const templates::Dependency& question,
                uint64_t index, const std::shared_ptr<ports::CancelToken>& cancel,
                std::function<void(uint64_t index, Result<templates::DependencyData>)> done);

}  // namespace drover::agent
