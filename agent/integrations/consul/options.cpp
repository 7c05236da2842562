// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/options.h"

#include "base/clock.h"
#include "base/strings.h"
#include "http/base_url.h"
#include "model/integration_env.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

Result<IntegrationClient::Options> consul_options(agentconfig::Consul& block) {
    DROVER_CHECK(model::apply_environment(block));
    const auto& cluster = block.name();
    auto address = block.address().empty() ? "127.0.0.1:8500" : block.address();
    if (address.find("://") == std::string::npos) address.insert(0, block.ssl() ? "https://" : "http://");
    DROVER_TRY(auto base, http::parse_base_url(address).context("consul.address"));
    if (!base.unix_socket.empty() && block.ssl()) base.url = "https://localhost";
    IntegrationClient::Options options{
        .name = cluster.empty() || cluster == "default" ? "Consul" : fmt::format("Consul {:?}", cluster),
        .component = "client.consul",
        .outage_note = "tasks keep running, and their services are synced when it returns",
        .url = base.url,
        .token_header = "X-Consul-Token",
        .token = block.token(),
        .timeout_ns = block.timeout() > 0 ? block.timeout() : 5 * kSecond};
    options.http.unix_socket = base.unix_socket;
    options.http.proxy = http::ProxyOptions::from_environment();
    options.http.tls = {
        .ca_file = block.ca_file(),
        .ca_dir = block.ca_file().empty() ? model::cluster_variable("CONSUL_CAPATH", cluster) : "",
        .cert_file = block.cert_file(),
        .key_file = block.key_file(),
        .server_name = model::cluster_variable("CONSUL_TLS_SERVER_NAME", cluster),
        .skip_verify = block.has_verify_ssl() && !block.verify_ssl()};
    if (base.url.starts_with("https://"))
        DROVER_CHECK(http::TlsContext::create(options.http.tls).context("consul"));
    if (!block.auth().empty())
        options.headers.emplace_back("Authorization", "Basic " + base64_encode(block.auth()));
    // Consul's community edition rejects these headers, even with the value "default".
    const auto add_scope = [&](const char* header, const std::string& value) {
        if (!value.empty() && value != "default") options.headers.emplace_back(header, value);
    };
    add_scope("X-Consul-Namespace", block.namespace_());
    add_scope("X-Consul-Partition", model::cluster_variable("CONSUL_PARTITION", cluster));
    return options;
}

}  // namespace drover::agent
