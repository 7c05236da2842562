// SPDX-License-Identifier: Apache-2.0
#include "daemon/config_findings.h"

#include <net/if.h>
#include <unistd.h>

#include "agent/integrations/consul/client.h"
#include "agent/integrations/vault/client.h"
#include "agent/probe/volume_probe.h"
#include "base/files.h"
#include "base/search_path.h"
#include "daemon/address_template.h"
#include "daemon/agent_address.h"
#include "daemon/join/plan.h"
#include "fingerprint/fingerprint.h"
#include "jobspec/agent_config.h"
#include "rpc/cluster_tls.h"
#include "server-lite/log/etcd/open.h"
#include "server-lite/membership/gossip_io/keys.h"
#include "tls/protocol.h"

namespace drover::daemon {
namespace {

using agentconfig::AgentConfig;

template <class T>
void add_error(ConfigFindings& findings, const T& result) {
    if (!result) findings.errors.push_back(result.error().message());
}

void add_host_warning(ConfigFindings& findings, std::string_view problem) {
    findings.warnings.push_back(fmt::format("On this machine, {}", problem));
}

// Runs `check` without the certificate files, where a failure is an error, and then with them.
template <class Check>
void check_connection(ConfigFindings& findings, const AgentConfig& config, Check check) {
    auto portable = config;
    const auto clear_files = [](auto& block) {
        block.clear_ca_file();
        block.clear_cert_file();
        block.clear_key_file();
    };
    clear_files(*portable.mutable_server()->mutable_log());
    for (auto& consul : *portable.mutable_consul()) clear_files(consul);
    for (auto& vault : *portable.mutable_vault()) {
        clear_files(vault);
        vault.clear_ca_path();
    }
    if (const auto anywhere = check(portable); !anywhere) return add_error(findings, anywhere);
    if (const auto here = check(config); !here) add_host_warning(findings, here.error().message());
}

void check_agent_tls(ConfigFindings& findings, const AgentConfig& config) {
    const auto& block = config.tls();
    if (!block.rpc() && !block.http() && !block.rpc_upgrade_mode()) return;
    const auto protocol = tls::protocol_of(block.tls_min_version(), block.tls_cipher_suites()).context("tls");
    if (!protocol) return add_error(findings, protocol);
    if (const auto loaded = ports::ClusterTls::create(config); !loaded)
        add_host_warning(findings, loaded.error().message());
}

void check_server_role(ConfigFindings& findings, const AgentConfig& config) {
    add_error(findings, server::gossip::Keys::open("", config.server().encrypt()).context("server.encrypt"));
    if (config.server().log().engine() == "etcd")
        check_connection(findings, config,
                         [](const auto& c) { return server::etcd::check_config(c.server()); });
    const auto& hosts = config.addresses();
    std::map<std::pair<std::string, int64_t>, const char*> listeners;
    for (const auto& [name, host, port] : {std::tuple("http", hosts.http(), config.ports().http()),
                                           std::tuple("rpc", hosts.rpc(), config.ports().rpc()),
                                           std::tuple("serf", hosts.serf(), config.ports().serf())})
        if (const auto [other, added] = listeners.emplace(std::pair(host, port), name); !added && port != 0)
            findings.errors.push_back(fmt::format("ports: {} and {} are both {}, expected different ports",
                                                  other->second, name, port));
}

void check_client_role(ConfigFindings& findings, AgentConfig& config) {
    add_error(findings, fingerprint::check_config(config));
    const auto expanded = expand_interface_templates(config);
    if (!expanded && expanded.error().code() == Code::NotFound)
        add_host_warning(findings, expanded.error().message());
    else
        add_error(findings, expanded);
    const auto& name = config.client().network_interface();
    if (!name.empty() && !is_address_template(name) && ::if_nametoindex(name.c_str()) == 0)
        add_host_warning(findings, fmt::format("client.network_interface {:?} does not exist", name));
    const auto probed = agent::probe_static_volumes(config.client(), agent::kQuickProbeNs);
    for (const auto& volume : config.client().host_volume())
        if (const auto& found = probed.at(volume.path()); !found && found.error().code() == Code::NotFound)
            add_host_warning(findings, fmt::format("the path {:?} of host_volume {:?} does not exist",
                                                   volume.path(), volume.name()));
}

void check_joining(ConfigFindings& findings, const AgentConfig& config) {
    const auto plan = join_plan(config);
    for (auto& problem : join_problems(plan)) findings.errors.push_back(std::move(problem));
    for (const auto& query : plan.queries) {
        if (!is_exec_query(query)) continue;
        const auto argv = parse_exec_query(query);
        if (argv && !find_program(argv->front()) && ::access(argv->front().c_str(), X_OK) != 0)
            add_host_warning(findings, fmt::format("retry_join's program {:?} is missing or not executable",
                                                   argv->front()));
    }
    if (plan.implicit_consul)
        findings.warnings.emplace_back(
            "No server address and no consul block is set, so the agent looks for servers in the Consul at "
            "CONSUL_HTTP_ADDR or 127.0.0.1:8500. Without Consul, set server_join.retry_join.");
    else if (plan.needs_servers && plan.addresses.empty() && !plan.discovers())
        findings.warnings.push_back(
            fmt::format("No server address is set and Consul auto-join is off, so a new agent waits for "
                        "`drover {}`. To join "
                        "automatically, set server_join.retry_join.",
                        config.server().enabled() ? "server join" : "node config -update-servers"));
}

}  // namespace

ConfigFindings find_config_problems(AgentConfig config) {
    ConfigFindings findings;
    add_error(findings, jobspec::validate_agent_config(config, false));
    const auto addresses = complete_addresses(config, false);
    add_error(findings, addresses);
    if (addresses) {  // these may contain templates otherwise
        check_connection(findings, config, [](const auto& c) { return agent::ConsulClient::create_all(c); });
        check_connection(findings, config, [](const auto& c) { return agent::VaultClient::create(c); });
    }
    check_agent_tls(findings, config);
    if (config.server().enabled()) check_server_role(findings, config);
    if (config.client().enabled()) check_client_role(findings, config);
    if (config.server().enabled() || config.client().enabled()) check_joining(findings, config);
    return findings;
}

}  // namespace drover::daemon
