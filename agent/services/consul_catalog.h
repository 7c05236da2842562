// SPDX-License-Identifier: Apache-2.0
// ConsulCatalogue: keeps the Consul agent of this node in step with the services that the node offers.
// It compares what is there with what should be, again and again, and tells the difference: so it makes
// no difference who was killed between which two calls, or what Consul has forgotten. Lives on a strand
// of its own.
#pragma once
#include <future>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/integrations/consul/client.h"
#include "agent/services/catalog.h"
#include "agent/services/consul_logins.h"
#include "agent/services/consul_plan.h"

namespace drover::agent {

class ConsulCatalog final : public Catalog, public std::enable_shared_from_this<ConsulCatalog> {
 public:
    // `owner`: the node's id. What another one has registered is never touched.
    ConsulCatalog(boost::asio::io_context& io, std::shared_ptr<const ConsulClient> consul, std::string owner,
                  ServiceLogins logins = {});

    void put(std::shared_ptr<const ResolvedService> service, Found found) override;
    void confirm(const std::string& id, std::function<void()> done) override;
    void remove(const std::string& id) override;
    std::shared_ptr<void> hold() override;
    bool runs(const Check& check) const override { return consul_runs(check); }

    // After put(): `told` hears, on the catalogue's strand, the service's token (empty where services do not
    // log in) once Consul has the service, or why Consul refuses it. Nothing when it is removed before.
    using Registered = std::function<void(Result<std::string>)>;
    void when_registered(const std::string& id, Registered told);

    // Waits until Consul has heard all that was said before; false: not in time. For an end after which
    // nobody will know what was registered. Not on a thread of the io_context.
    bool settle(int64_t timeout_ns);

 private:
    void post(std::function<void(ConsulCatalog&)> job);
    void look_after(int64_t ns);
    void look();
    void get(const char* path, google::protobuf::Message& into, std::function<void()> next);
    void compare();
    void tell_next();
    void told(const Result<http::Response>& answer);
    void looked(const Status& status);
    void tell_results();
    void tell_registered(const std::string& id, const Result<std::string>& token);

    const Strand strand_;
    const std::shared_ptr<const ConsulClient> consul_;
    boost::asio::steady_timer timer_;
    ConsulLogins logins_;
    ConsulWanted wanted_;
    std::map<std::string, Found> found_;              // by the service's id
    std::multimap<std::string, Registered> awaited_;  // the same
    int holds_ = 0;
    bool cleaned_ = false;  // nothing is left of earlier agents

    int64_t look_at_ns_ = 0;  // monotonic, of the next look; 0: none is due
    // Of the look that is under way.
    bool looking_ = false;
    int64_t began_ns_ = 0;
    int64_t took_ns_ = 0;  // to see what Consul has
    bool again_ = false;   // something was said meanwhile
    bool unwell_ = false;  // not all checks pass
    ConsulState state_;
    std::set<std::string> removing_;
    std::vector<ConsulCall> calls_;                                      // the next one last
    std::vector<std::shared_ptr<std::promise<void>>> waiting_, served_;  // for settle()

    int64_t beat_ns_ = 0;                         // when TTL checks were told last
    int64_t pause_ns_ = 0;                        // before the next try; 0: Consul answers
    std::map<std::string, std::string> refused_;  // services, and why
};

}  // namespace drover::agent
