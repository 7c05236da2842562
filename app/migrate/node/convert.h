// SPDX-License-Identifier: Apache-2.0
// Converts a Nomad client's allocations. These functions may read the host's files, but change nothing. An
// error is a reason why the allocation cannot be adopted.
#pragma once
#include "agent/network/alloc_network.h"
#include "migrate/node/nomad_client.h"
#include "proto/agent/config.pb.h"
#include "proto/client/csi.pb.h"
#include "proto/client/secrets.pb.h"
#include "proto/client/state.pb.h"

namespace drover::migrate {

struct NodeContext {
    const agentconfig::AgentConfig& config;  // drover's, with all directories filled in
    const NomadClient& nomad;
    std::string nomad_state_dir;
    std::string boot_id;
    int64_t now_ns = 0;
};

// Everything that the agent stores about one allocation.
struct ConvertedAlloc {
    model::Allocation alloc;
    client::AllocRecord record;
    std::map<std::string, client::TaskRecord> tasks;
    std::map<std::string, client::TaskSecrets> secrets;  // by task
    std::optional<agent::AdoptedNetwork> network;
    std::vector<client::CSIMount> mounts;
    std::map<std::string, std::string> links;  // symbolic links in the state directory, and their targets
    std::vector<std::string> warnings;
};

Result<ConvertedAlloc> convert_alloc(const NodeContext& node, const NomadAlloc& from);

// Records what Nomad left for a task, and replaces the handle of a built-in driver. `out` is otherwise
// complete.
Status convert_processes(const NodeContext& node, const NomadAlloc& alloc, const model::Task& task,
                         client::TaskRecord& out);

// The steps of convert_alloc() for an allocation that has not ended.
Status convert_credentials(const NodeContext& node, const NomadAlloc& from, ConvertedAlloc& out);
Status convert_network(const NomadAlloc& from, ConvertedAlloc& out);
Status convert_volumes(const NodeContext& node, const NomadAlloc& from, ConvertedAlloc& out);

}  // namespace drover::migrate
