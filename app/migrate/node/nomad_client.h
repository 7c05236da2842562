// SPDX-License-Identifier: Apache-2.0
// The records in a Nomad client's state.db.
#pragma once
#include <map>
#include <vector>

#include "migrate/codec/msgpack.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/model.pb.h"

namespace drover::migrate {

struct NomadTask {
    model::TaskState state;
    Record local;  // local_state: the hooks' results and the driver's handle

    bool running() const { return state.state() == "running"; }
    // Returns what the driver was given at the task's last start.
    const Record& config() const { return member(member(local, "TaskHandle"), "Config"); }
};

struct NomadAlloc {
    model::Allocation alloc;
    std::optional<model::AllocDeploymentStatus> deployment_status;
    std::map<std::string, NomadTask> tasks;  // has every task of the group
    Record csi_volumes;                      // by the name of the volume block
    Record consul_tokens;

    const model::TaskGroup& group() const;
    bool ended() const;
};

struct NomadClient {
    uint64_t transaction = 0;
    std::vector<NomadAlloc> allocs;
    std::vector<model::HostVolume> host_volumes;
    Record meta;  // set by `node meta apply`; null unsets a key
};

// Decodes the bytes of state.db. The IDs and task names in the result are safe to use in paths.
Result<NomadClient> decode_nomad_client(std::string_view file);

// Returns the members of a map whose values are strings.
std::map<std::string, std::string> string_map(const Record& map);

// Returns true if `name` is a single path component.
bool is_file_name(std::string_view name);

}  // namespace drover::migrate
