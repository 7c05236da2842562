// SPDX-License-Identifier: Apache-2.0
// Syncs the node's services to the servers' built-in catalog. Changes are batched. After the node registers,
// the full set is sent, which removes stale entries. Runs on its own strand.
#pragma once
#include <functional>
#include <map>
#include <set>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/services/catalog.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/result.h"

namespace drover::cluster {
class NodeUpdateServicesRequest;
class NodeUpdateServicesResponse;
}  // namespace drover::cluster

namespace drover::agent {

class Registry final : public Catalog, public std::enable_shared_from_this<Registry> {
 public:
    using Answer = std::function<void(Result<cluster::NodeUpdateServicesResponse>)>;  // thread-safe
    using Send = std::function<void(cluster::NodeUpdateServicesRequest, Answer)>;
    Registry(boost::asio::io_context& io, Send send);

    void put(std::shared_ptr<const ResolvedService> service, Found found) override;
    void confirm(const std::string& id, std::function<void()> done) override;
    void remove(const std::string& id) override;
    std::shared_ptr<void> hold() override;
    bool runs(const Check&) const override { return false; }

    // Schedules a full sync. Call it whenever the node has registered; nothing is sent before the first call.
    void renew();

 private:
    void post(std::function<void(Registry&)> job);
    void flush_after(int64_t ns);
    void flush();
    void sent(bool all, std::set<std::string> ids, Result<cluster::NodeUpdateServicesResponse> result);

    Strand strand_;
    Send send_;
    boost::asio::steady_timer timer_;
    std::map<std::string, std::shared_ptr<const model::ServiceRegistration>> services_;  // by id
    std::set<std::string> changed_;  // IDs with an unsent update or removal
    // a full sync is needed, because the servers may have stale services of this node
    bool all_ = true;
    std::map<std::string, std::function<void()>> unconfirmed_;  // by id
    int holds_ = 0;
    bool node_registered_ = false;
    bool waiting_ = false;  // true while waiting for the timer or for a server's response
    Backoff backoff_{250 * kMillisecond, 15 * kSecond};
};

}  // namespace drover::agent
