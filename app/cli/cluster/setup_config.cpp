// SPDX-License-Identifier: Apache-2.0
#include "cli/cluster/setup_config.h"

#include <unistd.h>

#include <filesystem>

#include "base/files.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "daemon/agent_address.h"
#include "daemon/agent_protection.h"
#include "hcl/value.h"
#include "jobspec/agent_config.h"
#include "tls/cluster_ca.h"
#include "tls/join_token.h"

namespace drover::cli {
namespace {

using agentconfig::AgentConfig;

bool is_loopback_host(const std::string& host) {
    return host == "localhost" || host == "::1" || host.starts_with("127.");
}

// Returns a key of `later` that would override `ours`, or "". The node pool and the gossip key always count,
// because their values are unknown until the token has been used.
std::string_view overriding_key(const AgentConfig& ours, const AgentConfig& later) {
    AgentConfig both = ours;
    jobspec::merge_agent_config(both, later);
    const std::pair<std::string_view, bool> keys[] = {
        {"region", both.region() != ours.region()},
        {"bind_addr", ours.has_bind_addr() && both.bind_addr() != ours.bind_addr()},
        {"advertise", ours.advertise().has_rpc() && both.advertise().rpc() != ours.advertise().rpc()},
        {"server.enabled", both.server().enabled() != ours.server().enabled()},
        {"server.bootstrap_expect", later.server().bootstrap_expect() != 0},
        {"server.encrypt", later.server().has_encrypt()},
        {"client.enabled", both.client().enabled() != ours.client().enabled()},
        {"client.node_pool", later.client().has_node_pool()},
        {"acl.enabled", !both.acl().enabled()},
        {"tls.http", !both.tls().http()},
        {"tls.rpc", !both.tls().rpc()},
        {"tls.ca_file", later.tls().has_ca_file()},
        {"tls.cert_file", later.tls().has_cert_file()},
        {"tls.key_file", later.tls().has_key_file()},
    };
    for (const auto& [key, overrides] : keys)
        if (overrides) return key;
    return "";
}

Status check_new_config(const AgentConfig& config) {
    if (config.tls().rpc_upgrade_mode() || !config.tls().verify_server_hostname())
        return Error(
            Code::InvalidArgument,
            "tls.rpc_upgrade_mode and tls.verify_server_hostname = false weaken mutual TLS: remove them");
    if (config.server().enabled() && config.tls().verify_https_client())
        return Error(
            Code::InvalidArgument,
            "tls.verify_https_client locks out joining machines, which have no certificate: remove it");
    if (const auto problems = daemon::protection_problems(config, {}); !problems.empty())
        return Error(Code::InvalidArgument, join(problems, "\n"));
    DROVER_CHECK(
        tls::agent_certificate_names(tls::kServerRole, config.region(), daemon::certificate_hosts(config)));
    return {};
}

Result<std::string> render_addresses(const AgentConfig& existing, const MachineSettings& machine) {
    const auto& bind = existing.bind_addr();
    const auto& configured = existing.advertise();
    const bool binds_all = is_loopback_host(bind) || bind == "0.0.0.0" || bind == "::";
    std::string host = machine.advertise;
    if (host.empty() && binds_all && configured.rpc().empty()) {
        const auto usual = daemon::private_address().value_or("");
        host = machine.detected.empty() || is_loopback_host(machine.detected) ? usual : machine.detected;
        if (host.empty())
            return Error(
                Code::FailedPrecondition,
                "no network interface with an IPv4 address is up: pass this machine's address as -advertise");
        if (!machine.server && host == usual) host.clear();  // lets a client's address change
    }
    const bool v6 = host.find(':') != std::string::npos;
    std::string text;
    if (binds_all) text = fmt::format("bind_addr = \"{}\"\n", v6 || bind == "::" ? "::" : "0.0.0.0");
    if (host.empty()) return text;
    const auto address = [&](const std::string& own) {
        return hcl::quote(machine.advertise.empty() && !own.empty() ? own : v6 ? "[" + host + "]" : host);
    };
    return text + fmt::format("\nadvertise {{\n  http = {}\n  rpc  = {}\n  serf = {}\n}}\n",
                              address(configured.http()), address(configured.rpc()),
                              address(configured.serf()));
}

std::string render_reserved(const agentconfig::Client& existing) {
    if (existing.reserved().has_memory() || existing.memory_total_mb() != 0) return "";
    const int64_t memory_mb = (::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE)) >> 20;
    return fmt::format(
        "\n  reserved {{\n    memory = {} # MB, for the operating system and the agent\n  }}\n",
        std::min<int64_t>(memory_mb / 20, 2048));
}

std::string render_roles(const AgentConfig& existing, const MachineSettings& machine,
                         const cluster::EnrollResponse& cluster) {
    std::vector<std::string> peers;
    for (const auto& server : cluster.servers())
        if (const auto& address = machine.server ? server.serf() : server.rpc(); !address.empty())
            peers.push_back(hcl::quote(address));
    std::string text = "\nserver {\n";
    if (machine.server) {
        text += fmt::format(
            "  enabled          = true\n"
            "  bootstrap_expect = 0 # the cluster exists; never create another\n"
            "  encrypt          = {}\n",
            hcl::quote(cluster.gossip_key()));
        if (!peers.empty())
            text += fmt::format("\n  server_join {{\n    retry_join = [{}]\n  }}\n", join(peers, ", "));
    } else {
        text += "  enabled = false\n";
    }
    text += fmt::format("}}\n\nclient {{\n  enabled   = {}\n  node_pool = {}\n", machine.client,
                        hcl::quote(cluster.node_pool()));
    if (!machine.server) text += fmt::format("  servers   = [{}]\n", join(peers, ", "));
    if (machine.client) text += render_reserved(existing.client());
    return text + "}\n";
}

}  // namespace

Result<ConfigDirectory> ConfigDirectory::read(const std::string& path) {
    std::error_code error;
    ConfigDirectory directory;
    directory.path = (std::filesystem::absolute(path, error) / "").lexically_normal().parent_path();
    if (error) return Error::from_errno(fmt::format("resolve {:?}", path), error.value());
    if (!path_exists(directory.path)) return directory;
    DROVER_CHECK(list_dir(directory.path));  // rejects a file
    AgentConfig all;
    std::vector<std::string> names;
    const auto keep = [&](const auto& file, const auto& layer) { directory.files.emplace_back(file, layer); };
    DROVER_CHECK(jobspec::load_agent_config(directory.path, all, names, keep));
    return directory;
}

std::string ConfigDirectory::cluster_file() const {
    return join_path(path, "cluster.hcl");
}

AgentConfig ConfigDirectory::merged() const {
    auto config = jobspec::default_agent_config();
    config.set_data_dir("/var/lib/drover");
    char host[256] = "";
    ::gethostname(host, sizeof host - 1);
    config.set_name(host);
    for (const auto& [file, layer] : files) jobspec::merge_agent_config(config, layer);
    return config;
}

Result<AgentConfig> ConfigDirectory::effective(const std::string& cluster_hcl) const {
    auto config = merged();
    if (!cluster_hcl.empty()) {
        AgentConfig ours;
        DROVER_CHECK(jobspec::parse_agent_config(cluster_hcl, cluster_file(), ours));
        for (const auto& [file, layer] : files)
            if (const auto key = overriding_key(ours, layer); file > cluster_file() && !key.empty())
                return make_error(Code::FailedPrecondition,
                                  "{} sets {}, which would override {}: remove that setting", file, key,
                                  cluster_file());
        jobspec::merge_agent_config(config, ours);
    }
    DROVER_CHECK(jobspec::validate_agent_config(config, false).context(path));
    DROVER_CHECK(daemon::complete_addresses(config, false).context(path));
    if (!cluster_hcl.empty()) DROVER_CHECK(check_new_config(config).context(path));
    return config;
}

Result<std::string> render_cluster_config(const AgentConfig& existing, const MachineSettings& machine,
                                          const cluster::EnrollResponse& cluster) {
    const auto in_data_dir = [&](std::string_view name) {
        return hcl::quote(join_path(existing.data_dir(), name));
    };
    DROVER_TRY(const auto addresses, render_addresses(existing, machine));
    auto text = fmt::format(
        "# Written once by `drover cluster init` or `drover cluster join`. You may edit this file.\n"
        "region    = {}\n"
        "data_dir  = {}\n",
        hcl::quote(cluster.region()), hcl::quote(existing.data_dir()));
    text += addresses + render_roles(existing, machine, cluster);
    if (machine.server && existing.autopilot().min_quorum() == 0)
        text += "\nautopilot {\n  min_quorum = 3 # one of three servers keeps its vote while it is down\n}\n";
    text += fmt::format(R"(
acl {{
  enabled = true
}}

# The agent renews these files by itself, as long as cert_file has this path.
tls {{
  http      = true
  rpc       = true
  ca_file   = {0}
  cert_file = {1}
  key_file  = {1}
}}
)",
                        in_data_dir(daemon::kTrustBundleFile), in_data_dir(daemon::kAgentCertificateFile));
    if (machine.log_to_file && existing.log_file().empty())
        text += fmt::format(
            "\nlog_file             = {}\nlog_rotate_bytes     = 10000000\nlog_rotate_max_files = 5\n",
            in_data_dir("agent.log"));
    return text;
}

}  // namespace drover::cli
