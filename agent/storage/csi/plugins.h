// SPDX-License-Identifier: Apache-2.0
// CsiPlugins: the storage plugins that run on this node. While a plugin is replaced there may be two tasks of
// one id: a healthy one speaks for it. Any thread.
#pragma once
#include <map>
#include <mutex>
#include <optional>

#include "agent/storage/csi/call.h"

namespace drover::agent {

enum class CsiRole { Node, Controller };

struct CsiPlugin {
    CsiEndpoint endpoint;
    bool is_node = false, is_controller = false;
    model::CSIInfo info;

    // Asks how it is, and the first time that it is well what it can do. Blocks.
    void probe(const GivenUp& given_up);
};

class CsiPlugins {
 public:
    explicit CsiPlugins(std::function<void()> changed) : changed_(std::move(changed)) {}

    void put(const CsiPlugin& plugin);
    void remove(const std::string& socket);
    // Unavailable when none is healthy.
    Result<CsiPlugin> find(const std::string& plugin_id, CsiRole role) const;
    bool takes_calls() const;  // of the leader
    void apply(model::Node& node) const;

 private:
    const std::function<void()> changed_;  // apply() has something new
    mutable std::mutex mutex_;
    std::map<std::string, CsiPlugin> plugins_;  // by socket
};

}  // namespace drover::agent
