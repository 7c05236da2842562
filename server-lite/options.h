// SPDX-License-Identifier: Apache-2.0
// The settings and callbacks that an agent passes to its server.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "server-lite/runtime/memory_budget.h"

namespace drover::agentconfig {
class AgentConfig;
class Server;
}  // namespace drover::agentconfig
namespace drover::model {
class MapValue;
}
namespace drover::ports {
class ClusterPort;
class ClusterTls;
}  // namespace drover::ports

namespace drover::server {

class KeystoreCipher;
class Runtime;

struct ServerOptions {
    std::shared_ptr<const agentconfig::AgentConfig> config;  // with defaults, name and addresses filled in
    std::string data_dir;  // the server uses <data_dir>/server (mode 0700); empty: in memory only (-dev)
    std::shared_ptr<ports::ClusterTls> tls;           // null: plaintext
    std::shared_ptr<KeystoreCipher> keystore_cipher;  // null: root keys are stored unencrypted
    bool open_http = false;         // the HTTP API needs no authentication; shown by `server members`
    std::function<void()> give_up;  // stops the agent if it cannot join or was removed; must not block

    // Validates a task's driver config against a schema that a node reported. `places` maps config paths to
    // job file positions for error messages. If null, driver configs are not validated.
    using Places = std::map<std::string, std::string>;
    std::function<Status(const std::string& schema, const model::MapValue& config, const Places& places)>
        check_config;

    // A token that reads all metrics and nothing else, for the agent's own exporter. Empty: none.
    std::string metrics_token;
    // The operator has set `failover_heartbeat_ttl`, so no election shortens that wait.
    bool failover_ttl_configured = false;

    MemoryBudget memory;

    // The rest is for tests and simulations.
    Runtime* runtime = nullptr;  // must outlive the server; null: system_runtime()
    // Replaces gRPC in Replica::connect().
    std::function<std::shared_ptr<ports::ClusterPort>(const std::string& address)> connect;
    int64_t eval_nack_timeout_ns = 60 * kSecond;
    uint32_t eval_delivery_limit = 3;
    int plan_placements_max = 10'000;    // about 15 MB per plan, well under the 64 MiB limit of a log entry
    uint64_t snapshot_threshold = 8192;  // log entries between two snapshots
};

}  // namespace drover::server
