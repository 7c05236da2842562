// SPDX-License-Identifier: Apache-2.0
#include "cli/doctor/doctor.h"

#include <cstdlib>

#include "agent/agent_files.h"
#include "agent/common/disk_usage.h"
#include "base/disk_space.h"
#include "base/files.h"
#include "base/log.h"
#include "cli/doctor/checks.h"
#include "daemon/agent_address.h"
#include "daemon/agent_config.h"
#include "daemon/agent_nomad_state.h"
#include "daemon/agent_protection.h"
#include "http/client.h"
#include "jobspec/agent_config.h"
#include "server-lite/keyring/keyring_config.h"

namespace drover::cli::doctor {
namespace {

constexpr const char* kDefaultConfigDir = "/etc/drover.d";
constexpr const char* kDefaultDataDir = "/var/lib/drover";

// Prepares the checks for a host that could still become a server or a client.
Status assume_both_roles(Host& host) {
    host.configured = false;
    host.config.mutable_server()->set_enabled(true);
    host.config.mutable_client()->set_enabled(true);
    host.config.set_bind_addr("0.0.0.0");
    if (host.config.data_dir().empty()) host.config.set_data_dir(kDefaultDataDir);
    jobspec::complete_plugin_blocks(host.config);
    return daemon::complete_addresses(host.config, /*dev=*/true);
}

// Fills in `host`. Returns an error if the configuration is unusable, and reports lesser problems.
Status check_configuration(const std::vector<std::string>& paths, Host& host, Report& report) {
    auto& config = host.config = jobspec::default_agent_config();
    for (const auto& path : paths) {
        agentconfig::AgentConfig layer;
        DROVER_CHECK(jobspec::load_agent_config(path, layer, host.config_files));
        jobspec::merge_agent_config(config, layer);
    }
    const bool server = config.server().enabled(), client = config.client().enabled();
    if (!server && !client) {
        report.note("config",
                    "no server or client is configured, so this host is checked for both roles\n"
                    "Set it up with `drover cluster init` or `drover cluster join`, or pass -config.");
        return assume_both_roles(host);
    }
    std::vector<std::string> unenforced;
    DROVER_TRY(config, daemon::read_config({.config_paths = paths}, {}, host.config_files, unenforced));
    const char* roles = !client ? "server" : !server ? "client" : "server and client";
    report.ok("config", fmt::format("{}, from {}", roles, join(host.config_files, ", ")));
    for (const auto& problem : unenforced) {
        if (host.lacks_permission(Error(Code::InvalidArgument, problem)))
            report.needs_root("config", problem);
        else
            report.problem(Severity::Error, "config", problem,
                           "Correct or remove the setting: it is not enforced.");
    }
    if (const auto warning = daemon::unused_servers_warning(config); !warning.empty())
        report.problem(Severity::Warning, "config", warning,
                       "Remove these addresses, or disable the server.");
    if (const auto usable = daemon::check_no_nomad_state(config); !usable)
        report.problem(Severity::Error, "config", usable.error().message(),
                       "Give drover its own directories.");
    return {};
}

void check_disk(const Host& host, const std::string& path, Report& report) {
    model::HostDiskStats disk;
    if (!agent::read_disk_usage(path, disk) || disk.size() == 0) return;
    if (!is_disk_full(path)) {
        const auto space = fmt::format("{} has {} MiB free", path, disk.available() >> 20);
        if (!host.config.client().enabled() || !is_disk_nearly_full(path)) return report.ok("disk", space);
        return report.problem(Severity::Warning, "disk", space + ", so the node takes no new work",
                              "Free space or inodes there.");
    }
    report.problem(
        Severity::Error, "disk", fmt::format("the file system of {} is full", path),
        path == host.config.data_dir()
            ? "Free space or inodes there. Until then the agent cannot store its state or a renewed "
              "certificate."
            : "Free space or inodes there, for example with `drover image remove`.");
}

void check_proxies(Report& report) {
    const auto options = http::ProxyOptions::from_environment();
    for (const std::string scheme : {"http", "https"}) {
        const auto proxy = http::proxy_for(options, *http::parse_url(scheme + "://host.invalid"));
        if (proxy && !*proxy) continue;
        const auto at = proxy.value_or(std::nullopt).value_or(http::Proxy());
        const std::string name = at.name();
        const auto connected = proxy ? http::Client().dial(at.url.origin()) : proxy.error();
        if (connected)
            report.ok("proxy", fmt::format("{}_proxy: {} accepts connections", scheme, name));
        else
            report.problem(
                Severity::Warning, "proxy", fmt::format("{}_proxy: {}", scheme, connected.error().message()),
                "If the agent has this variable too, correct it: image pulls, artifacts and Vault use it.");
    }
}

// A server exits at its start if it cannot use its transit key.
void check_transit_keys(const Host& host, Report& report) {
    for (const auto& key :
         server::read_keyring_blocks(host.config).value_or(std::vector<server::TransitKey>())) {
        if (!key.active) continue;
        const auto encrypted = server::transit_encrypt(key.vault, key.path, "drover doctor");
        const auto decrypted =
            encrypted ? server::transit_decrypt(key.vault, key.path, *encrypted) : encrypted;
        if (decrypted)
            report.ok("keystore", "Vault encrypts and decrypts with " + key.path);
        else
            report.problem(
                key.vault.token.empty() ? Severity::Warning : Severity::Error, "keystore",
                decrypted.error().message(),
                "With this environment the server cannot start. Check VAULT_TOKEN and the proxy variables.");
    }
}

void check_host(std::vector<std::string> paths, bool gpus, Report& report) {
    if (paths.empty() && path_exists(kDefaultConfigDir)) paths.emplace_back(kDefaultConfigDir);
    Host host;
    host.tries_gpus = gpus;
    if (const auto usable = check_configuration(paths, host, report); !usable)
        return report.problem(Severity::Error, "config", usable.error().message(),
                              host.lacks_permission(usable.error())
                                  ? "Run this command as root. The other checks need the configuration."
                                  : "Correct the configuration. The other checks need it.");
    const auto agent = host.configured ? check_agent(host, report) : AgentState::Stopped;
    check_ports(host, agent, report);
    if (host.configured) {
        for (const auto& path : agent::with_data_root({host.config.data_dir()}, host.config))
            check_disk(host, path, report);
        const auto tls = check_certificates(host, report);
        check_servers(host, agent, tls, report);
        check_clock_and_enrollment(host, agent, report);
    }
    check_proxies(report);
    if (host.configured && host.config.server().enabled()) check_transit_keys(host, report);
    if (const auto level = host.config.server().hold_feature_level(); level > 0)
        report.note("config", fmt::format("hold_feature_level keeps new features above level {} off", level));
    if (host.config.client().enabled())
        check_client(host, agent, report);
    else if (gpus)
        report.problem(Severity::Error, "gpus", "this host is not a client",
                       "Run this command on a node with GPUs.");
}

}  // namespace
}  // namespace drover::cli::doctor

namespace drover::cli {

int run_doctor(Invocation& in) {
    log::set_level(log::Level::Off);
    ::setenv("DROVER_DOCTOR", "1", 1);  // for plugins; set before any thread starts
    doctor::Report report(in.io);
    doctor::check_host(in.list("config"), in.on("gpus"), report);
    return report.finish();
}

}  // namespace drover::cli
