// SPDX-License-Identifier: Apache-2.0
// Syncs the node's services to its Consul agent. Each pass compares Consul's state with the desired state and
// sends the difference, so either agent may crash or lose state at any point. Runs on its own strand.
#pragma once
#include <future>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/integrations/consul/client.h"
#include "agent/services/catalog.h"
#include "agent/services/consul_logins.h"
#include "agent/services/consul_plan.h"
#include "base/backoff.h"
#include "base/clock.h"

namespace drover::agent {

class ConsulCatalog final : public Catalog, public std::enable_shared_from_this<ConsulCatalog> {
 public:
    // `owner` is an ID, such as the node ID, that marks the services that this catalog registers. Services
    // with another owner are left alone.
    ConsulCatalog(boost::asio::io_context& io, std::shared_ptr<const ConsulClient> consul, std::string owner,
                  ServiceLogins logins = {});

    void put(std::shared_ptr<const ResolvedService> service, Found found) override;
    void confirm(const std::string& id, std::function<void()> done) override;
    void remove(const std::string& id) override;
    std::shared_ptr<void> hold() override;
    bool runs(const Check& check) const override { return consul_runs(check); }

    // when_registered() waits for a service that was passed to put(). The callback runs on the catalog's
    // strand. It receives the service's token (empty if services do not log in), or an error if Consul
    // rejects the registration. It is never called if the service is removed first.
    using Registered = std::function<void(Result<std::string>)>;
    void when_registered(const std::string& id, Registered callback);

    // Waits until all earlier changes have reached Consul, and returns false on timeout. The agent calls it
    // before a shutdown that discards its state. Must not be called on an io_context thread.
    bool settle(int64_t timeout_ns);

 private:
    void post(std::function<void(ConsulCatalog&)> job);
    void sync_after(int64_t ns);
    void sync();
    void get(const char* path, google::protobuf::Message& into, std::function<void()> next);
    void compare();
    void send_next();
    void on_response(const Result<http::Response>& response);
    void sync_finished(const Status& status);
    void report_results();
    void notify_registered(const std::string& id, const Result<std::string>& token);

    const Strand strand_;
    const std::shared_ptr<const ConsulClient> consul_;
    boost::asio::steady_timer timer_;
    ConsulLogins logins_;
    ConsulDesiredState wanted_;
    std::map<std::string, Found> found_;              // by service ID
    std::multimap<std::string, Registered> awaited_;  // by service ID
    int holds_ = 0;
    bool cleaned_ = false;  // stale services from before a restart have been removed

    int64_t sync_at_ns_ = 0;  // monotonic time of the next sync, or 0 if none is scheduled
    // State of the current sync.
    bool syncing_ = false;
    int64_t began_ns_ = 0;
    int64_t took_ns_ = 0;     // time spent reading Consul's state
    bool again_ = false;      // a change arrived during the sync
    bool unhealthy_ = false;  // some check is not passing
    ConsulState state_;
    std::set<std::string> removing_;
    // the remaining calls of this sync; the last element is sent first
    std::vector<ConsulCall> calls_;
    // The settle() calls that wait for the next sync (waiting_) and for the current one (served_).
    std::vector<std::shared_ptr<std::promise<void>>> waiting_, served_;

    int64_t ttl_refreshed_ns_ = 0;  // when TTL checks were last refreshed
    Backoff backoff_{kSecond, 15 * kSecond};
    int64_t retry_delay_ns_ = 0;                  // 0 while Consul is reachable
    std::map<std::string, std::string> refused_;  // Consul's last rejection message, keyed by service ID
    std::map<std::string, std::function<void(const std::string&)>> on_rejected_;  // by service ID
};

}  // namespace drover::agent
