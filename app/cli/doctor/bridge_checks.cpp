// SPDX-License-Identifier: Apache-2.0
#include "cli/doctor/bridge_checks.h"

#include "agent/network/bridge_config.h"
#include "base/clock.h"
#include "base/distribution.h"
#include "base/files.h"
#include "base/search_path.h"
#include "base/subprocess.h"
#include "cli/doctor/deferred_signals.h"
#include "drover/resolv_conf.h"
#include "net/probe.h"
#include "net/task_network.h"

namespace drover::cli::doctor {
namespace {

std::string nft_output(const std::vector<std::string>& arguments) {
    const auto nft = find_program("nft", kDefaultPath);
    if (!nft) return "";
    std::vector<std::string> command{*nft};
    command.insert(command.end(), arguments.begin(), arguments.end());
    const auto done = run_command(command, {.timeout_ns = kMinute});
    return done ? done->output : "";
}

// Returns "FAMILY TABLE CHAIN" for each nftables chain on the forward hook that can drop packets, apart from
// iptables' own.
std::vector<std::string> dropping_chains() {
    std::vector<std::string> found;
    std::string table, chain;
    for (const auto& line : split(nft_output({"list", "chains"}), '\n')) {
        const auto words = split(trim(line), ' ');
        if (words.size() >= 3 && words[0] == "table") table = words[1] + " " + words[2];
        if (words.size() >= 2 && words[0] == "chain") chain = table + " " + words[1];
        if (line.find(" hook forward ") == std::string::npos || chain == "ip filter FORWARD" ||
            chain.starts_with("ip6 "))
            continue;
        const auto rules = nft_output(split("list chain " + chain, ' '));
        if (rules.find("drop") != std::string::npos || rules.find("reject") != std::string::npos)
            found.push_back(chain);
    }
    return found;
}

void report_blocked(const std::string& bridge, std::string text, Report& report) {
    std::vector<std::string> commands;
    for (const auto& chain : dropping_chains()) {
        if (chain.starts_with("inet firewalld ")) continue;
        text += fmt::format("\nThe nftables chain `{}` can drop forwarded packets.", chain);
        commands.push_back(fmt::format("nft insert rule {} iifname {} accept", chain, bridge));
        commands.push_back(fmt::format("nft insert rule {} oifname {} ct status dnat accept", chain, bridge));
        commands.push_back(
            fmt::format("nft insert rule {} oifname {} ct state established,related accept", chain, bridge));
    }
    if (!commands.empty())
        return report.problem(Severity::Warning, "bridge", text,
                              "Run these commands, and add the rules to the firewall's configuration:\n" +
                                  join(commands, "\n"));
    std::string fix =
        "Look for a DROP or REJECT rule in `iptables -S NOMAD-ADMIN`, or ahead of DROVER-FORWARD in "
        "`iptables -S FORWARD`.";
    if (path_exists("/run/firewalld"))
        fix += fmt::format("\nIf firewalld runs: firewall-cmd --zone=trusted --change-interface={}", bridge);
    report.problem(Severity::Warning, "bridge", text, fix);
}

void check_bridge(const net::Bridge& bridge, Report& report) {
    const DeferredSignals deferred;
    std::string dir = "/tmp/drover-doctor.XXXXXX";
    const auto probe = ::mkdtemp(dir.data()) == nullptr
                           ? Result<net::ProbeResult>(Error::from_errno("create a directory in /tmp"))
                           : net::probe_bridge(bridge, dir);
    ::rmdir(dir.c_str());
    if (!probe && probe.error().code() == Code::AlreadyExists)
        return report.note("bridge", fmt::format("{}: not tested: {}", bridge.name, probe.error().message()));
    if (!probe) {
        const auto& message = probe.error().message();
        return report.problem(
            Severity::Warning, "bridge", fmt::format("{}: {}", bridge.name, message),
            message.find("iptables") != std::string::npos
                ? fmt::format("Install iptables ({}). If the kernel lacks its backend, select the other "
                              "one with `update-alternatives --config iptables`.",
                              install_hint("iptables"))
                : "Run `modprobe -a bridge veth`. Start a container with `--privileged`.");
    }
    std::vector<std::string> failures;
    for (const auto& [status, what] :
         {std::pair(probe->outbound, "tasks cannot connect to other machines"),
          std::pair(probe->published_port, "other machines cannot reach published ports")})
        if (!status)
            failures.push_back(fmt::format("{}: {} ({})", bridge.name, what, status.error().message()));
    if (!failures.empty()) return report_blocked(bridge.name, join(failures, "\n"), report);
    report.ok("bridge", bridge.name + ": outbound connections and published ports work");
}

net::Bridge oci_bridge(const Host& host) {
    net::Bridge bridge{net::kTaskBridgeName, net::kTaskBridgeSubnet, "", true};
    for (const auto& block : host.config.plugin()) {
        if (block.name() != "oci" && block.name() != "drover-driver-oci") continue;
        for (const auto& [key, value] : block.config().fields()) {
            if (key == "bridge_name") bridge.name = value.string_value();
            if (key == "bridge_subnet") bridge.subnet = value.string_value();
        }
    }
    return bridge;
}

void check_name_servers(const agentconfig::Client& client, Report& report) {
    const auto resolvers = sdk::host_resolvers();
    const bool over_ipv6 = !resolvers.ipv6.empty() && !client.bridge_network_subnet_ipv6().empty();
    if (!client.bridge_network_dns().empty() || !resolvers.ipv4.empty() || over_ipv6 ||
        !resolvers.loopback.empty())
        return;
    report.problem(Severity::Warning, "bridge",
                   "the host has no name server that tasks on a bridge can reach",
                   "Set client.bridge_network_dns, and bridge_dns in the oci plugin's block.");
}

}  // namespace

void check_bridges(const Host& host, bool oci_too, Report& report) {
    const auto& client = host.config.client();
    if (!host.root) return report.needs_root("bridge", "this user cannot create a bridge");
    if (!client.bridge_network_name().empty()) {
        check_bridge(agent::bridge_of(client), report);
        check_name_servers(client, report);
    }
    if (oci_too) check_bridge(oci_bridge(host), report);
}

}  // namespace drover::cli::doctor
