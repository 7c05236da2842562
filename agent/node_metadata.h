// SPDX-License-Identifier: Apache-2.0
// A node's metadata: the static keys of its configuration, overridden by the dynamic keys of `node meta
// apply`. Dynamic keys are stored in node_meta.json in the state directory, as one JSON object. Thread-safe.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "base/result.h"
#include "proto/model/node.pb.h"

namespace drover::agent {

class NodeMetadata {
 public:
    // `changed` is called after each update. It may call apply().
    NodeMetadata(const std::string& state_dir, std::function<void()> changed);

    // Reads the stored keys. Fails on a damaged file, because registering without them would silently change
    // which jobs the node receives.
    Status load();
    // Takes the static keys from a freshly fingerprinted node.
    void set_static(const model::Node& node);
    // Applies all of the request or none of it. Blocks until the change is durable.
    Status update(const model::NodeMetaRequest& request);

    // These never wait for the disk.
    model::NodeMetaResponse read() const;
    void apply(model::Node& node) const;

 private:
    const std::string path_;
    const std::function<void()> changed_;
    std::mutex update_mutex_;   // serializes updates
    mutable std::mutex mutex_;  // guards the members below
    std::map<std::string, std::string> static_;
    model::MapValue dynamic_;  // null hides a static key
};

}  // namespace drover::agent
