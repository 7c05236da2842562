// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/client.h"

#include <boost/asio/steady_timer.hpp>

#include "agent/integrations/consul/options.h"
#include "base/clock.h"
#include "model/json/json.h"
#include "proto/agent/config.pb.h"
#include "proto/client/secrets.pb.h"
#include "proto/consul/agent.pb.h"

namespace drover::agent {
namespace {

constexpr std::string_view kUnixScheme = "unix://";
constexpr int64_t kReplicationTimeoutNs = 5 * kSecond;
constexpr auto kReplicationPoll = std::chrono::milliseconds(100);
constexpr const char* kDefaultMethod = "nomad-workloads";

std::string cluster_of(const agentconfig::Consul& block) {
    return block.name().empty() ? "default" : block.name();
}

}  // namespace

Result<ConsulClient::All> ConsulClient::create_all(const agentconfig::AgentConfig& config) {
    All all;
    for (const auto& block : config.consul()) {
        DROVER_TRY(all[cluster_of(block)], create(config, cluster_of(block)));
    }
    return all;
}

Result<std::shared_ptr<const ConsulClient>> ConsulClient::create(const agentconfig::AgentConfig& config,
                                                                 const std::string& cluster) {
    const auto found = std::ranges::find(config.consul(), cluster, cluster_of);
    if (found == config.consul().end()) return std::shared_ptr<const ConsulClient>();
    auto block = *found;
    DROVER_TRY(const auto options, consul_options(block));
    return std::shared_ptr<const ConsulClient>(new ConsulClient(options, block, cluster));
}

// ---- task tokens

namespace {

// Polls until a new token has replicated to the local Consul agent. Pending callbacks keep this object alive.
class TokenReplicationWait : public std::enable_shared_from_this<TokenReplicationWait> {
 public:
    TokenReplicationWait(const ConsulClient& consul, const Strand& strand, client::Token token,
                         TokenIssuer::Done done)
        : consul_(consul),
          strand_(strand),
          token_(std::move(token)),
          done_(std::move(done)),
          timer_(strand) {}
    void poll() {
        consul_.call(strand_, {.path = "/v1/acl/token/self", .token = token_.secret()},
                     [self = shared_from_this()](const Result<http::Response>& response) {
                         const bool here = response && response->status == 200;
                         if (here || mono_now() > self->until_) return self->done_(self->token_);
                         self->timer_.expires_after(kReplicationPoll);
                         self->timer_.async_wait([self](const boost::system::error_code& aborted) {
                             if (!aborted) self->poll();
                         });
                     });
    }

 private:
    const ConsulClient& consul_;
    const Strand strand_;
    const client::Token token_;
    const TokenIssuer::Done done_;
    boost::asio::steady_timer timer_;
    const int64_t until_ = mono_now() + kReplicationTimeoutNs;
};

}  // namespace

void ConsulClient::login(const Strand& strand, const Login& login, Done done) const {
    consul::Login body;
    body.set_auth_method(login.role.empty() ? task_method_ : login.role);
    body.set_bearer_token(login.identity);
    (*body.mutable_meta())["requested_by"] = login.purpose;
    call(strand, {.method = "POST", .path = "/v1/acl/login", .body = model::json::encode(body)},
         [this, strand, done = std::move(done)](const Result<http::Response>& response) {
             if (!response) return done(response.error());
             consul::Token parsed;
             if (auto read = model::json::decode(response->body, parsed); !read)
                 return done(std::move(read).error());
             if (parsed.secret_id().empty())
                 return done(make_error(Code::InvalidArgument, "Consul returned {} without a token",
                                        response->status));
             client::Token token;
             token.set_issuer(issuer());
             token.set_secret(parsed.secret_id());
             auto& lease = *token.mutable_lease();
             lease.set_since(unix_now());
             if (parsed.expiration_time() > 0) lease.set_length(parsed.expiration_time() - lease.since());
             std::make_shared<TokenReplicationWait>(*this, strand, std::move(token), done)->poll();
         });
}

void ConsulClient::renew(const Strand& strand, const client::Token&, Done done) const {
    run_on(strand, [done = std::move(done)] {
        done(Error(Code::InvalidArgument, "Consul's tokens cannot be renewed"));
    });
}

void ConsulClient::revoke(const Strand& strand, const client::Token& token,
                          std::function<void(Status)> done) const {
    call(strand, {.method = "POST", .path = "/v1/acl/logout", .token = token.secret()},
         [done = std::move(done)](const Result<http::Response>& response) {
             // PermissionDenied means that the token is already invalid.
             const bool gone = response || response.error().code() == Code::PermissionDenied;
             done(gone ? Status() : Status(response.error()));
         });
}

namespace {

std::string method_or_default(const std::string& method) {
    return method.empty() ? kDefaultMethod : method;
}

}  // namespace

ConsulClient::ConsulClient(const Options& options, const agentconfig::Consul& block, std::string cluster)
    : IntegrationClient(options),
      block_(std::make_shared<agentconfig::Consul>(block)),
      cluster_(std::move(cluster)),
      address_(options.http.unix_socket.empty() ? options.url
                                                : std::string(kUnixScheme) + options.http.unix_socket),
      task_method_(method_or_default(block.task_auth_method())),
      service_method_(block.has_service_identity() ? method_or_default(block.service_auth_method()) : ""),
      has_logins_(block.has_task_identity()) {}

std::shared_ptr<const ConsulClient> find_consul(const ConsulClient::All& all, const std::string& cluster) {
    const auto found = all.find(cluster.empty() ? "default" : cluster);
    return found == all.end() ? nullptr : found->second;
}

}  // namespace drover::agent
