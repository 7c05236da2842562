// SPDX-License-Identifier: Apache-2.0
#include "agent/services/consul_advertiser.h"

#include <thread>

#include "agent/services/consul_catalog.h"
#include "agent/services/resolved_service.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kDeregisterTimeoutNs = 2 * kSecond;
// Without a `consul` block there may be no Consul, which must not delay every shutdown.
constexpr int64_t kImplicitDeregisterTimeoutNs = 250 * kMillisecond;

struct Advertised {
    std::string role;  // "server", "client"
    std::string service;
    std::string tag;      // protocol: "http", "rpc" or "serf"
    std::string address;  // host:port
    HostPort bound;
    std::string check;
    bool tls = false;
    bool mutual_tls = false;  // the endpoint requires a client certificate, which Consul does not have
};

std::string or_default(const std::string& configured, const char* usual) {
    return configured.empty() ? usual : configured;
}

std::shared_ptr<const ResolvedService> agent_service(const Advertised& what,
                                                     const agentconfig::Consul& consul) {
    const auto place = parse_host_port(what.address);
    auto resolved = std::make_shared<ResolvedService>();
    auto& row = resolved->row;
    row.set_id(fmt::format("_nomad-{}-{}-{}", what.role, what.address, what.tag));
    row.set_service_name(what.service);
    row.set_address(place ? place->host : "");
    row.set_port(place ? place->port : 0);
    row.add_tags(what.tag);
    for (const auto& tag : consul.tags()) row.add_tags(tag);
    row.add_checks()->set_status(std::string(check_status_text(CheckStatus::Critical)));
    const auto target = consul.checks_use_advertise() && place ? *place : what.bound;
    ResolvedCheck check{
        .run = {.id = row.id(),
                .type = what.tag == "http" && !what.mutual_tls ? Check::Type::Http : Check::Type::Tcp,
                .host = target.host,
                .port = static_cast<uint16_t>(target.port),
                .path = "/v1/agent/health?type=" + what.role,
                .tls = what.tls && !what.mutual_tls,
                // Skip verification, because the agent's certificate names its role and not this address.
                .tls_skip_verify = what.tls && !what.mutual_tls,
                .interval_ns = 10 * kSecond,
                .timeout_ns = 2 * kSecond}};
    if (what.tag == "http") {
        const bool server = what.role == "server";
        check.run.failures_before_warning =
            server ? consul.server_failures_before_warning() : consul.client_failures_before_warning();
        check.run.failures_before_critical =
            server ? consul.server_failures_before_critical() : consul.client_failures_before_critical();
    }
    check.spec.set_name(what.check);
    resolved->checks.push_back(std::move(check));
    return resolved;
}

std::vector<Advertised> advertised(const agentconfig::AgentConfig& config,
                                   const agentconfig::Consul& consul) {
    std::vector<Advertised> all;
    const auto& addresses = config.advertise();
    const auto bound = [](const std::string& hosts, int64_t port) {
        return HostPort{hosts.substr(0, hosts.find(' ')), static_cast<int>(port)};
    };
    const auto http = bound(config.addresses().http(), config.ports().http());
    if (config.server().enabled()) {
        const auto name = or_default(consul.server_service_name(), "nomad");
        all.push_back({"server", name, "http", addresses.http(), http,
                       or_default(consul.server_http_check_name(), "Nomad Server HTTP Check")});
        all.push_back({"server", name, "rpc", addresses.rpc(),
                       bound(config.addresses().rpc(), config.ports().rpc()),
                       or_default(consul.server_rpc_check_name(), "Nomad Server RPC Check")});
        all.push_back({"server", name, "serf", addresses.serf(),
                       bound(config.addresses().serf(), config.ports().serf()),
                       or_default(consul.server_serf_check_name(), "Nomad Server Serf Check")});
    }
    if (config.client().enabled())
        all.push_back({"client", or_default(consul.client_service_name(), "nomad-client"), "http",
                       addresses.http(), http,
                       or_default(consul.client_http_check_name(), "Nomad Client HTTP Check")});
    for (auto& one : all)
        if (one.tag == "http") {
            one.tls = config.tls().http();
            one.mutual_tls = config.tls().verify_https_client();
        }
    return all;
}

}  // namespace

class ConsulAdvertiser::Impl {
 public:
    Impl(const agentconfig::AgentConfig& config, const agentconfig::Consul& block,
         std::shared_ptr<const ConsulClient> consul)
        // Register under a different owner ID than the tasks' services, so that neither ConsulCatalog removes
        // the other's services as stale.
        : catalogue_(
              std::make_shared<ConsulCatalog>(io_, std::move(consul), "agent " + config.advertise().http())),
          deregister_timeout_ns_(config.consul().empty() ? kImplicitDeregisterTimeoutNs
                                                         : kDeregisterTimeoutNs) {
        const auto hold = catalogue_->hold();
        for (const auto& what : advertised(config, block)) {
            auto resolved = agent_service(what, block);
            ids_.push_back(resolved->row.id());
            catalogue_->put(std::move(resolved), [](const CheckResult&) {});
        }
        thread_ = std::thread([this] { io_.run(); });
    }
    ~Impl() {
        for (const auto& id : ids_) catalogue_->remove(id);
        catalogue_->settle(deregister_timeout_ns_);
        io_.stop();
        thread_.join();
    }

 private:
    boost::asio::io_context io_{1};
    const boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_ =
        boost::asio::make_work_guard(io_);
    const std::shared_ptr<ConsulCatalog> catalogue_;
    const int64_t deregister_timeout_ns_;
    std::vector<std::string> ids_;
    std::thread thread_;
};

std::unique_ptr<ConsulAdvertiser> ConsulAdvertiser::start(const agentconfig::AgentConfig& config,
                                                          std::shared_ptr<const ConsulClient> consul) {
    if (!consul || (consul->block().has_auto_advertise() && !consul->block().auto_advertise()))
        return nullptr;
    const auto& block = consul->block();
    return std::unique_ptr<ConsulAdvertiser>(
        new ConsulAdvertiser(std::make_unique<Impl>(config, block, std::move(consul))));
}

ConsulAdvertiser::ConsulAdvertiser(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
ConsulAdvertiser::~ConsulAdvertiser() = default;

}  // namespace drover::agent
