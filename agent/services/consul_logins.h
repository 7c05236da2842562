// SPDX-License-Identifier: Apache-2.0
// ConsulLogins: the tokens by which services are registered with Consul, one for each service of an
// allocation, where the configuration wants them to log in. Lives on the strand of ConsulCatalogue.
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
    std::shared_ptr<Tokens> tokens = {};  // null: nobody logs in (tests)
    // What proves to Consul which service of which allocation it is; answered on any thread.
    std::function<void(const std::string& alloc, const model::Service& service, TokenRenewer::Identity)>
        prove = {};
};

class ConsulLogins {
 public:
    // `changed` is called later on the strand. Again: there is another one than the service was registered
    // with.
    enum class Token { First, Again };
    ConsulLogins(Strand strand, const ConsulClient& consul, ServiceLogins logins,
                 std::function<void(const std::string& id, Token)> changed);

    // What Tokens knows the token of a service by.
    static constexpr const char* kUse = "consul";
    static Tokens::Owner owner_of(const ResolvedService& offer);

    void begin(const ResolvedService& offer);
    bool is_ready(const std::string& id) const;      // a service that has begun
    std::string token(const std::string& id) const;  // empty: it is the agent's matter
    // Those of services that Consul has no more, also of earlier agents.
    void end_others(const std::function<bool(const std::string& id)>& is_wanted);

 private:
    struct Login {
        Tokens::Owner owner;
        std::shared_ptr<TokenRenewer> life;  // null: of an earlier agent
        std::string last = {};
    };
    const Strand strand_;
    const ServiceLogins logins_;
    const std::string issuer_;
    const std::string method_;  // Consul's; empty: services are registered in the agent's name
    const std::function<void(const std::string&, Token)> changed_;
    std::map<std::string, Login> all_;  // by the service's id
};

}  // namespace drover::agent
