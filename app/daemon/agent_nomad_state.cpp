// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_nomad_state.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/files.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {
namespace {

// Returns true if the file is a bbolt database. This tells Nomad's client state from drover's, which has the
// same file name.
bool is_bbolt_file(const std::string& path) {
    constexpr uint32_t kMagic = 0xED0CDAED;
    constexpr off_t kMagicOffset = 16;
    const UniqueFd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    uint32_t magic = 0;
    return fd && ::pread(fd.get(), &magic, sizeof magic, kMagicOffset) > 0 && magic == kMagic;
}

// Joins `dir` and `name`. Returns "" if `dir` is unset, instead of a path in some unrelated directory.
std::string path_in(const std::string& dir, std::string_view name) {
    return dir.empty() ? "" : join_path(dir, name);
}

Error nomad_state_error(const std::string& path, std::string_view role, std::string_view next_step) {
    return make_error(
        Code::FailedPrecondition,
        "{} is the state of a Nomad {}, which drover cannot use. Nothing was changed, and Nomad can "
        "start there again. Give drover {}",
        path, role, next_step);
}

}  // namespace

Status check_no_nomad_state(const agentconfig::AgentConfig& config) {
    const auto& client = config.client();
    const auto& server = config.server();
    const auto client_db = client.state_dir().empty() ? path_in(config.data_dir(), "client/state.db")
                                                      : path_in(client.state_dir(), "state.db");
    const auto server_dir =
        path_in(server.data_dir().empty() ? config.data_dir() : server.data_dir(), "server");

    // A server that already has drover state may start even if Nomad's server state is in the same directory.
    const bool own_server =
        path_exists(path_in(server_dir, "raft.db")) || path_exists(path_in(server_dir, "etcd"));
    if (is_bbolt_file(client_db) && (client.enabled() || !own_server))
        return nomad_state_error(client_db, "client",
                                 "an empty data_dir (and state_dir, if set), and adopt Nomad's tasks with "
                                 "`drover migrate node`");
    if (own_server || (!server.enabled() && path_exists(client_db))) return {};
    for (const auto& dir : {server_dir, server.data_dir()})
        for (const char* name : {"raft/raft.db", "raft/wal"})
            if (const auto path = path_in(dir, name); path_exists(path))
                return nomad_state_error(
                    path, "server",
                    "an empty data_dir, and import Nomad's snapshot with `drover migrate state`");
    return {};
}

}  // namespace drover::daemon
