// SPDX-License-Identifier: Apache-2.0
// Checks what a client needs from the host: its node settings, cgroups and CNI.
#include "agent/common/client_config.h"
#include "agent/network/cni.h"
#include "agent/storage/volumes/volume_states.h"
#include "agent/trials/write_trial.h"
#include "base/distribution.h"
#include "base/files.h"
#include "cgroup/controllers.h"
#include "cli/doctor/bridge_checks.h"
#include "cli/doctor/plugin_probe.h"
#include "fingerprint/detector.h"
#include "fingerprint/fingerprint.h"
#include "http/client.h"
#include "model/json/json.h"
#include "model/node_conditions.h"

namespace drover::cli::doctor {
namespace {

// Reads the node from its running agent, with the node's own secret as the token.
Result<model::Node> read_registered_node(const Host& host, const std::string& state_dir) {
    DROVER_TRY(const auto id, read_file(state_dir + "/client-id"));
    DROVER_TRY(const auto secret, read_file(state_dir + "/secret-id"));
    DROVER_TRY(const auto response, http::Client({.unix_socket = host.config.data_dir() + "/agent.sock"})
                                        .call({.url = fmt::format("http://localhost/v1/node/{}", trim(id)),
                                               .headers = {{"X-Nomad-Token", std::string(trim(secret))}}},
                                              10 * kSecond));
    if (response.status != 200) return Error(Code::Unavailable, response.body);
    model::Node node;
    DROVER_CHECK(model::json::decode(response.body, node));
    return node;
}

// Returns the running agent's conditions. Without one, returns those that `fingerprinted` and a trial show.
model::NodeConditions read_conditions(const Host& host, AgentState agent, const model::Node& fingerprinted) {
    auto client = host.config.client();
    agent::complete_directories(client, host.config.data_dir());
    const bool runs = agent == AgentState::Healthy || agent == AgentState::Unhealthy;
    if (const auto registered = runs ? read_registered_node(host, client.state_dir()) : Error())
        return model::conditions_of(*registered);
    auto conditions = model::conditions_of(fingerprinted);
    if (auto fault = agent::try_writing({client.state_dir(), client.alloc_dir()}); !fault.empty())
        conditions.push_back({model::ConditionKind::StateUnwritable, "", std::move(fault)});
    return conditions;
}

void report_condition(const model::NodeCondition& condition, Report& report) {
    using Kind = model::ConditionKind;
    // The checks `disk`, `volumes` and `devices` report these, and know more about their remedies.
    if (condition.kind == Kind::DiskPressure || condition.kind == Kind::VolumeUnavailable ||
        condition.kind == Kind::CdiMissing)
        return;
    report.problem(
        condition.rule().withheld == model::Withheld::Everything ? Severity::Error : Severity::Warning,
        "node", fmt::format("{}: {}", condition.rule().name, model::describe(condition)),
        "The condition ends with its cause. See docs/operating/health.md.");
}

// Returns the node's conditions.
model::NodeConditions check_node(const Host& host, AgentState agent, Report& report) {
    auto config = host.config;
    // These detectors run external programs, or are covered by the network checks.
    (*config.mutable_client()->mutable_options())["fingerprint.denylist"] +=
        ",bridge,plugins_cni,secrets_plugins,host_volume_plugins";
    const auto node = fingerprint::node_from(config, config.data_dir(), fingerprint::Clouds::Skip);
    if (!node && host.lacks_permission(node.error()))
        report.needs_root("config", node.error().message());
    else if (!node)
        report.problem(Severity::Error, "config", node.error().message(),
                       "Adapt the client block to this host.");
    if (!node || !host.configured) return {};
    auto conditions = read_conditions(host, agent, **node);
    for (const auto& condition : conditions) report_condition(condition, report);
    if (host.root && (*node)->attributes().contains("cpu.frequency.guessed") &&
        config.client().cpu_total_compute() == 0)
        report.note("node",
                    "the cores' speed is unknown, so each counts as 1000 MHz; set client.cpu_total_compute");
    return conditions;
}

// The agent also knows of faults that only a task's start shows, such as an automount that fails.
std::string reported_fault(const model::NodeConditions& conditions, const std::string& volume) {
    for (const auto& condition : conditions)
        if (condition.kind == model::ConditionKind::VolumeUnavailable && condition.subject == volume)
            return condition.reason;
    return "";
}

void check_volumes(const Host& host, const model::NodeConditions& conditions, Report& report) {
    auto client = host.config.client();
    agent::complete_directories(client, host.config.data_dir());
    auto states = agent::load_volume_states(client.state_dir()).value_or(agent::VolumeStates());
    agent::configure_static_volumes(states, client);
    for (const auto& [id, state] : states) {
        if (state.is_static) continue;
        auto& dynamic = *client.add_host_volume();
        dynamic.set_name(id);
        dynamic.set_path(state.path);
    }
    const auto probed = agent::probe_static_volumes(client, agent::kProbeNs);
    const auto node_id = read_file(client.state_dir() + "/client-id").value_or("NODE");
    for (const auto& volume : client.host_volume()) {
        const auto& found = probed.at(volume.path());
        const auto& state = states.at(volume.name());
        auto fault = agent::judge_volume(volume.name(), state, found, node_id);
        if (fault.empty()) fault = reported_fault(conditions, volume.name());
        if (!found && host.lacks_permission(found.error()))
            report.needs_root("volumes", found.error().message());
        else if (!fault.empty())
            report.problem(Severity::Warning, "volumes",
                           fmt::format("{:?} is unavailable: {}", volume.name(), fault),
                           "Check its disk or file server. The node offers it again by itself.");
        else if (!state.file_system.empty() && state.file_system != found->file_system)
            report.problem(Severity::Warning, "volumes",
                           fmt::format("{:?} was on {}, and is now on {}", volume.name(), state.file_system,
                                       found->file_system),
                           "The agent accepts the new file system. Check that no data is missing.");
        else if (state.is_static && !volume.read_only() && found->allows_suid_or_devices &&
                 !found->has_automounts)
            report.note("volumes",
                        fmt::format("{:?} is on {}. If people log in here, mount it with nosuid,nodev",
                                    volume.name(), found->file_system));
        else
            report.ok("volumes", fmt::format("{:?} is on {}", volume.name(), found->file_system));
    }
}

std::string controller_fix() {
    if (cgroup::mounted().version == cgroup::Version::V1)
        return "Run `mount -t cgroup -o NAME cgroup /sys/fs/cgroup/NAME` for each missing controller, then "
               "restart the agent and its drivers (`drover plugin restart DRIVER`).";
    return "Remove cgroup_disable= from the kernel command line, or delegate the controller to this "
           "container.";
}

void check_cgroups(const Host& host, const std::optional<Error>& refusal, Report& report) {
    const auto version = cgroup::mounted().version;
    if (host.config.client().cgroup_parent().empty())
        return report.note("cgroups", "not used, since client.cgroup_parent is empty");
    if (version == cgroup::Version::None)
        return report.problem(Severity::Error, "cgroups", "no cgroup hierarchy is mounted",
                              "Run `mount -t cgroup2 none /sys/fs/cgroup`, then restart the agent.");
    auto required = cgroup::require_resource_controllers();
    if (required && version == cgroup::Version::V1)
        required = cgroup::require_controllers({"devices"});  // for runc
    if (!required) report.problem(Severity::Error, "cgroups", required.error().message(), controller_fix());
    for (const auto& [name, setting] :
         {std::pair("cpuset", "resources.cores"), std::pair("pids", "pids_limit")})
        if (const auto found = cgroup::require_controllers({name}); !found)
            report.problem(Severity::Warning, "cgroups",
                           fmt::format("{}, so tasks cannot use {}", found.error().message(), setting),
                           controller_fix());
    if (refusal && !host.root)
        report.needs_root("cgroups", "this user cannot create cgroups");
    else if (refusal)
        report.problem(
            Severity::Error, "cgroups", "cannot create a cgroup: " + refusal->message(),
            "Mount /sys/fs/cgroup read-write. Start a container with `--privileged --cgroupns=host`.");
    else if (required)
        report.ok("cgroups", fmt::format("v{}, with {}", version == cgroup::Version::V1 ? 1 : 2,
                                         join(cgroup::mounted().controllers(), ", ")));
}

void check_cni_plugins(const std::string& mode, const agent::cni::Config& network, const std::string& path,
                       Report& report) {
    const agent::cni::Runner runner(split(path, ':'), 0);
    std::vector<std::string> missing;
    const auto require = [&](const agent::cni::Json& plugin) {
        if (!plugin.contains("type") || !plugin["type"].is_string()) return;
        if (const auto type = plugin["type"].get<std::string>(); !runner.find(type)) missing.push_back(type);
    };
    for (const auto& plugin : network.plugins) {
        require(plugin);
        if (plugin.contains("ipam")) require(plugin["ipam"]);
    }
    if (missing.empty()) return report.ok("cni", fmt::format("network mode {} has its plugins", mode));
    report.problem(
        Severity::Warning, "cni",
        fmt::format("network mode {} needs plugins that are not in {}: {}", mode, path, join(missing, ", ")),
        fmt::format("Install them, or set client.cni_path. One package has the standard plugins ({}).",
                    install_hint("containernetworking-plugins")));
}

void check_cni(const Host& host, Report& report) {
    const auto& client = host.config.client();
    const fingerprint::Input input{host.config, host.config.data_dir(), ""};
    model::Node node;
    if (!fingerprint::detect_cni(input, node)) return;
    for (const auto& network : node.node_resources().networks()) {
        const auto& mode = network.mode();
        if (const auto config =
                agent::cni::find_config(client.cni_config_dir(), mode.substr(mode.find('/') + 1)))
            check_cni_plugins(mode, *config, client.cni_path(), report);
        else
            report.problem(Severity::Warning, "cni", config.error().message(), "Correct or remove the file.");
    }
}

}  // namespace

void check_client(const Host& host, AgentState agent, Report& report) {
    if (const auto missing = fingerprint::missing_for_restricted(); host.root && !missing.empty())
        report.note("isolation", "level restricted needs " + missing);
    check_volumes(host, check_node(host, agent, report), report);
    check_cni(host, report);
    const auto probe = probe_plugins(host, report);
    if (!probe)
        return report.problem(Severity::Error, "plugins",
                              "cannot check cgroups and plugins: " + probe.error().message(),
                              "Make sure that /tmp is writable and has free space.");
    check_cgroups(host, probe->cgroup_refusal, report);
    for (const auto& [file, settings] : probe->unknown_cgconfig_settings)
        if (!settings.empty())
            report.problem(
                Severity::Warning, "cgroups",
                fmt::format("{} has settings that this host's cgroups lack: {}", file, join(settings, ", ")),
                "Use the setting names of this host's cgroup version. For example, v2 has memory.max and "
                "cpu.weight.");
    check_plugins(host, *probe, report);
    const auto oci = probe->drivers.find("oci");
    check_bridges(host, oci != probe->drivers.end() && oci->second.healthy, report);
}

}  // namespace drover::cli::doctor
