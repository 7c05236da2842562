// SPDX-License-Identifier: Apache-2.0
// Validates tasks' driver and device configs against the schemas that nodes report in their fingerprints, so
// that errors surface at job submission rather than at task start. Thread-safe.
#pragma once
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "server-lite/options.h"
#include "server-lite/state/state.h"

namespace drover::server {

class DriverConfigs {
 public:
    // Config path -> position in the job file.
    using Places = google::protobuf::Map<std::string, std::string>;

    explicit DriverConfigs(const ServerOptions& options) : options_(options) {}
    // Returns an error for each task whose driver config is invalid on every node. A config that one node
    // accepts is valid, because schemas differ between nodes during a plugin upgrade.
    std::vector<std::string> validate(const State& state, const model::Job& job, const Places& places);

 private:
    struct Schemas {
        // By driver name. An agent that reports no schema contributes an empty one, which accepts any config.
        std::map<std::string, std::set<std::string>> drivers;
        // Groups with only their names and schema, each once.
        std::map<std::string, model::NodeDeviceResource> devices;
    };
    Status check_schema(const Schemas& known, const model::Task& task,
                        const ServerOptions::Places& places) const;
    Status check_device(const Schemas& known, const model::RequestedDevice& request) const;
    void check_devices(const Schemas& known, const model::TaskGroup& group, const model::Task& task,
                       std::vector<std::string>& errors) const;
    std::shared_ptr<const Schemas> schemas(const State& state);

    const ServerOptions& options_;
    std::mutex mutex_;
    uint64_t index_ = 0;  // node table index at which schemas_ was built
    std::shared_ptr<const Schemas> schemas_;
};

}  // namespace drover::server
