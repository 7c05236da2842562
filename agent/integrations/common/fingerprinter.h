// SPDX-License-Identifier: Apache-2.0
// NeighbourWatch: asks a Neighbour who it is, until it has answered, and again from time to time: it may be
// another version by then. What it says are attributes of the node, by which jobs that need it are placed.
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
        std::string consequence;  // what the log says when the answer cannot be used
    };
    // `changed` is called later, after the first answer and after each one that is another.
    using Changed = std::function<void()>;
    static std::shared_ptr<IntegrationFingerprinter> start(boost::asio::io_context& io, Probe question,
                                                           Changed changed);
    Attributes attributes() const;  // any thread

 private:
    IntegrationFingerprinter(boost::asio::io_context& io, Probe question, Changed changed);
    void ask();
    void answered(const Result<http::Response>& answer);

    const Strand strand_;
    const Probe question_;
    const Changed changed_;
    boost::asio::steady_timer timer_;
    mutable std::mutex mutex_;
    Attributes known_;
    bool told_ = false;  // that it is none
};

}  // namespace drover::agent
