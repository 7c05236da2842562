// SPDX-License-Identifier: Apache-2.0
// Registry: keeps the servers' table of services in step with what this node offers. Changes go out in
// batches. After the servers or the agent were away the whole set does, so that nothing stale stays. Lives on
// a strand of its own.
#pragma once
#include <functional>
#include <map>
#include <set>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/services/catalog.h"
#include "base/result.h"

namespace drover::cluster {
class NodeUpdateServicesRequest;
class NodeUpdateServicesResponse;
}  // namespace drover::cluster

namespace drover::agent {

class Registry final : public Catalog, public std::enable_shared_from_this<Registry> {
 public:
    using Answer = std::function<void(Result<cluster::NodeUpdateServicesResponse>)>;  // from any thread
    using Send = std::function<void(cluster::NodeUpdateServicesRequest, Answer)>;
    Registry(boost::asio::io_context& io, Send send);

    void put(std::shared_ptr<const ResolvedService> service, Found found) override;
    void confirm(const std::string& id, std::function<void()> done) override;
    void remove(const std::string& id) override;
    std::shared_ptr<void> hold() override;
    bool runs(const Check&) const override { return false; }

    // The servers know this node, and may have lost or kept anything of it. Nothing goes out before the first
    // call.
    void renew();

 private:
    void post(std::function<void(Registry&)> job);
    void flush_after(int64_t ns);
    void flush();
    void sent(bool all, std::set<std::string> ids, Result<cluster::NodeUpdateServicesResponse> result);

    Strand strand_;
    Send send_;
    boost::asio::steady_timer timer_;
    std::map<std::string, std::shared_ptr<const model::ServiceRegistration>> offered_;  // by id
    std::set<std::string> changed_;  // ids that the servers have not heard of, or not that they are gone
    bool all_ = true;                // they may have more of this node than it offers
    std::map<std::string, std::function<void()>> unconfirmed_;  // by id
    int holds_ = 0;
    bool known_ = false;    // the node is, to the servers
    bool waiting_ = false;  // for the timer, or for an answer
    int64_t pause_ns_ = 0;  // before the next try, after a failure
};

}  // namespace drover::agent
