// SPDX-License-Identifier: Apache-2.0
// Server: one server of the cluster in this process: log, state, evaluation broker, scheduler workers, plan
// applier, heartbeats and the cluster RPC. Made by daemon/agent_main.cpp; everything else asks through
// port(). Never includes the agent: they meet at the cluster RPC.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}
namespace drover::model {
class MapValue;
}
namespace drover::ports {
class ClusterPort;
class ClusterTls;
class MembersPort;
}

namespace drover::server {

class KeystoreCipher;
class Runtime;

struct ServerOptions {
    std::shared_ptr<const agentconfig::AgentConfig> config;  // complete: with defaults, name and addresses
    std::string data_dir;  // log and snapshots live in <data_dir>/server (0700); empty: in memory only (-dev)

    std::shared_ptr<const ports::ClusterTls> tls;  // of this agent; null: plaintext
    bool open_http =
        false;  // whoever reaches the agent's HTTP port may do everything: `server members` says so

    std::shared_ptr<KeystoreCipher> keystore_cipher;  // null: root keys are stored unencrypted

    std::function<void()> give_up;  // no server could be joined within retry_max; must not block

    // What is wrong with a task's `config` by a schema that an agent has sent; `places` as of ConfigPlaces.
    // Null: jobs are not checked.
    using Places = std::map<std::string, std::string>;
    std::function<Status(const std::string& schema, const model::MapValue& config, const Places& places)>
        check_config;

    // What no operator needs to say.
    Runtime* runtime = nullptr;  // that of this machine; another one outlives the server
    int64_t eval_nack_timeout_ns = 60 * kSecond;
    uint32_t eval_delivery_limit = 3;
    // Some 15 MB, and a log entry may have 64; the rest comes in further plans.
    int plan_placements_max = 10'000;
    uint64_t snapshot_threshold = 8192;  // log entries between two snapshots
};

class Server {
 public:
    // Opens and replays the log and starts working; a server alone leads when this returns. Errors name the
    // file or address they are about; a damaged log is DataLoss and the file is kept as it is.
    static Result<std::unique_ptr<Server>> start(ServerOptions options);
    ~Server();  // stops

    // Ends the workers, answers what waits with Cancelled, syncs and closes the log. Idempotent; blocks until
    // done.
    void stop();

    // Every rpc of proto/cluster/cluster.proto, answered in this process. Lives as long as the Server; after
    // stop() calls are answered with Cancelled.
    ports::ClusterPort& port();

    // Its fellow servers; null where it has no gossip. Until stop().
    ports::MembersPort* members();
    // Tells them that it will not come back soon; before stop().
    void leave();

    // host:port of the RPC listener; empty without one.
    std::string rpc_address() const;

    // Fails if the server has no leader or does not apply the log.
    Status health() const;
    // Fails unless the server is alone and holds nothing that a user wrote. Also valid after stop().
    Status check_unused() const;

 private:
    struct Impl;
    explicit Server(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::server
