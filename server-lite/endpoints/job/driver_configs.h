// SPDX-License-Identifier: Apache-2.0
// DriverConfigs: checks what the tasks of a job say to their drivers, by the schemas that nodes have sent
// with their fingerprints. So a mistake is found when the job is submitted, not when a task fails.
// Thread-safe.
#pragma once
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "server-lite/server.h"
#include "server-lite/state/state.h"

namespace drover::server {

class DriverConfigs {
 public:
    using Places = google::protobuf::Map<std::string, std::string>;  // as requests have them

    explicit DriverConfigs(const ServerOptions& options) : options_(options) {}
    // One for each task that no node's driver would take. While plugins are upgraded the nodes differ, and
    // what one of them takes is right.
    std::vector<std::string> mistakes(const State& state, const model::Job& job, const Places& places);

 private:
    // By driver. The empty one takes everything: it is of an agent that sends none.
    using Schemas = std::map<std::string, std::set<std::string>>;
    std::shared_ptr<const Schemas> schemas(const State& state);

    const ServerOptions& options_;
    std::mutex mutex_;
    uint64_t index_ = 0;  // of the nodes that schemas_ are of
    std::shared_ptr<const Schemas> schemas_;
};

}  // namespace drover::server
