// SPDX-License-Identifier: Apache-2.0
// The client's Consul and Vault integrations: owns the tasks' tokens, and fingerprints each configured
// cluster.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "agent/integrations/common/fingerprinter.h"
#include "agent/integrations/common/tokens.h"

namespace drover::model {
class Node;
}

namespace drover::agent {

struct ClientOptions;

class Integrations {
 public:
    Integrations(boost::asio::io_context& io, const ClientOptions& options, const std::string& state_dir);

    const std::shared_ptr<Tokens>& tokens() const { return tokens_; }
    // Starts fingerprinting. Calls `changed` asynchronously whenever the attributes change.
    void watch(const std::function<void()>& changed);
    void apply(model::Node& node) const;  // sets the Consul and Vault attributes; thread-safe

 private:
    boost::asio::io_context& io_;
    std::vector<IntegrationFingerprinter::Probe> probes_;
    const std::shared_ptr<Tokens> tokens_;
    mutable std::mutex mutex_;
    std::vector<std::shared_ptr<IntegrationFingerprinter>> fingerprinters_;
};

}  // namespace drover::agent
