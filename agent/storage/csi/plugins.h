// SPDX-License-Identifier: Apache-2.0
// Tracks the CSI plugins that run on this node. During an upgrade, two tasks may share a plugin ID; a healthy
// one is preferred. Thread-safe.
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

    // Checks the plugin's health, and reads its capabilities the first time it is healthy. Blocking.
    void probe(const IsCancelled& cancelled);
};

class CsiPlugins {
 public:
    explicit CsiPlugins(std::function<void()> changed) : changed_(std::move(changed)) {}

    void put(const CsiPlugin& plugin);
    void remove(const std::string& socket);
    // Returns a healthy instance of the plugin, or Unavailable if there is none.
    Result<CsiPlugin> find(const std::string& plugin_id, CsiRole role) const;
    bool serves_leader() const;  // whether a plugin serves calls relayed from the leader
    void apply(model::Node& node) const;

 private:
    const std::function<void()> changed_;  // called when the result of apply() changes
    mutable std::mutex mutex_;
    std::map<std::string, CsiPlugin> plugins_;  // by socket path
};

}  // namespace drover::agent
