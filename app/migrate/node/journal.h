// SPDX-License-Identifier: Apache-2.0
// Records how far a node has moved, in STATE_DIR/migration.json. Each command writes its first phase before
// any other change and its second phase last, and the agent starts only in the phase Moved.
//
//   migrate node: Moving -> Moved        migrate back: Returning -> Returned (-> Moving)
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/directory.h"
#include "proto/agent/config.pb.h"

namespace drover::migrate {

struct Journal {
    enum class Phase { Moving, Moved, Returning, Returned };
    using Directories = std::map<std::string, Permissions>;  // by path below alloc_dir

    Phase phase = Phase::Moving;
    std::string nomad_db, alloc_dir;
    uint64_t transaction = 0;        // of nomad_db when it was converted
    std::set<std::string> finished;  // the tasks that had finished, as "ALLOC/TASK"
    Directories directories;         // as Nomad left them
};

Result<std::optional<Journal>> read_journal(const std::string& state_dir);
Status write_journal(const std::string& state_dir, const Journal& journal);

// Lists a state directory without its journal and its lock file.
Result<std::vector<std::string>> list_client_state(const std::string& state_dir);
// Removes those entries.
Status clear_client_state(const std::string& state_dir);

// Takes a shared lock on Nomad's state.db, which keeps a Nomad agent from starting. Returns
// FailedPrecondition if one is running.
Result<UniqueFd> lock_out_nomad(const std::string& nomad_db);

// Fails if Nomad has written its state since the conversion.
Status check_nomad_unchanged(const Journal& journal);

// Fails if an agent with this configuration could run a task twice. The agent keeps the returned lock,
// which is empty on a node that never moved.
Result<UniqueFd> admit_agent(const agentconfig::AgentConfig& config);

}  // namespace drover::migrate
