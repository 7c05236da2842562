// SPDX-License-Identifier: Apache-2.0
// Obtains a Consul token for each service if `service_identity` is configured. Runs on ConsulCatalog's
// strand.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/integrations/common/token_renewer.h"

namespace drover::model {
class Service;
}

namespace drover::agent {

class ConsulClient;
struct ResolvedService;

struct ServiceLogins {
    std::shared_ptr<Tokens> tokens = {};  // null disables logins
    // Fetches the service's workload identity. May call back on any thread.
    std::function<void(const std::string& alloc, const model::Service& service, TokenRenewer::Identity)>
        prove = {};
};

class ConsulLogins {
 public:
    // `changed` is called asynchronously on the strand when a service gets its first token or a replacement.
    enum class Token { First, Replacement };
    ConsulLogins(Strand strand, const ConsulClient& consul, ServiceLogins logins,
                 std::function<void(const std::string& id, Token)> changed);

    // The key and owner under which Tokens stores a service's token.
    static constexpr const char* kUse = "consul";
    static Tokens::Owner owner_of(const ResolvedService& resolved);

    void begin(const ResolvedService& resolved);
    bool is_ready(const std::string& id) const;  // whether the service has a token or needs none
    // Returns the service's Consul token, or an empty string if the agent's token should be used.
    std::string token(const std::string& id) const;
    // Revokes the tokens of deregistered services, including those from before an agent restart.
    void end_others(const std::function<bool(const std::string& id)>& is_wanted);

 private:
    struct Login {
        Tokens::Owner owner;
        std::shared_ptr<TokenRenewer> renewer;  // null for a token restored after a restart
        std::string last = {};
    };
    const Strand strand_;
    const ServiceLogins logins_;
    const std::string issuer_;
    const std::string method_;  // auth method; if empty, services use the agent's token
    const std::function<void(const std::string&, Token)> changed_;
    std::map<std::string, Login> all_;  // by service ID
};

}  // namespace drover::agent
