// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/integrations.h"

#include "agent/integrations/consul/attributes.h"
#include "agent/integrations/consul/client.h"
#include "agent/integrations/consul/unused.h"
#include "agent/integrations/vault/client.h"
#include "agent/options.h"
#include "base/log_filter.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

Tokens::Issuers issuers_of(const ClientOptions& options) {
    Tokens::Issuers all;
    for (const auto& [name, consul] : options.consuls) all[consul->issuer()] = consul;
    for (const auto& [name, vault] : options.vaults) all["vault/" + name] = vault;
    return all;
}

}  // namespace

Integrations::Integrations(boost::asio::io_context& io, const ClientOptions& options,
                           const std::string& state_dir)
    : io_(io), tokens_(std::make_shared<Tokens>(io, state_dir, issuers_of(options))) {
    log::set_filter(std::bind_front(&Redactor::redact_log_line, tokens_->secrets().redactor()));
    warn_of_unused_consul(io, *options.config);
    for (const auto& [name, consul] : options.consuls)
        probes_.push_back(
            {.client = consul,
             .path = "/v1/agent/self",
             .read = [cluster = name](const std::string& body) { return consul_attributes(body, cluster); },
             .consequence = "jobs with Consul services are not placed on this node"});
    for (const auto& [name, vault] : options.vaults)
        probes_.push_back(
            {.client = vault,
             .path = "/v1/sys/seal-status",
             .read = [cluster = name](const std::string& body) { return vault_attributes(cluster, body); },
             .consequence = "jobs that need Vault are not placed on this node"});
}

void Integrations::watch(const std::function<void()>& changed) {
    const std::lock_guard lock(mutex_);
    for (const auto& probe : probes_)
        fingerprinters_.push_back(IntegrationFingerprinter::start(io_, probe, changed));
}

void Integrations::apply(model::Node& node) const {
    const std::lock_guard lock(mutex_);
    for (const auto& fingerprinter : fingerprinters_)
        for (const auto& [key, value] : fingerprinter->attributes())
            (*node.mutable_attributes())[key] = value;
}

}  // namespace drover::agent
