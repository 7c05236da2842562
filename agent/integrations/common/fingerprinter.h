// SPDX-License-Identifier: Apache-2.0
// Polls Consul or Vault for its version and features, and turns them into node attributes. The scheduler uses
// these to place jobs that need Consul or Vault.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/integrations/common/client.h"

namespace drover::agent {

class IntegrationFingerprinter : public std::enable_shared_from_this<IntegrationFingerprinter> {
 public:
    using Attributes = std::map<std::string, std::string>;
    struct Probe {
        std::shared_ptr<const IntegrationClient> client;
        std::string path;
        std::function<Result<Attributes>(const std::string& body)> read;
        // The warning to log if the response is unusable. It tells the operator which jobs the node cannot
        // run.
        std::string consequence;
    };
    // Called asynchronously whenever the attributes change.
    using Changed = std::function<void()>;
    static std::shared_ptr<IntegrationFingerprinter> start(boost::asio::io_context& io, Probe probe,
                                                           Changed changed);
    Attributes attributes() const;  // thread-safe

 private:
    IntegrationFingerprinter(boost::asio::io_context& io, Probe probe, Changed changed);
    void poll();
    void on_response(const Result<http::Response>& response);

    const Strand strand_;
    const Probe probe_;
    const Changed changed_;
    boost::asio::steady_timer timer_;
    mutable std::mutex mutex_;
    Attributes attributes_;
    bool warned_ = false;  // an unusable response has been logged
};

}  // namespace drover::agent
