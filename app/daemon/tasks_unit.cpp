// SPDX-License-Identifier: Apache-2.0
#include "daemon/tasks_unit.h"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

#include "agent/common/client_config.h"
#include "agent/probe/volume_probe.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/sys/logd_wire.h"
#include "base/sys/unix_socket.h"
#include "base/systemd.h"
#include "cgroup/delegation.h"
#include "daemon/unit_record.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {
namespace {

constexpr int64_t kSystemctlNs = 5 * kMinute;  // longer than systemd waits for a device and its mount

agentconfig::Client client_with_directories(const agentconfig::AgentConfig& config) {
    auto client = config.client();
    agent::complete_directories(client, config.data_dir());
    return client;
}

Status await_mounts(const std::string& path, std::set<std::string>& units) {
    if (!path.starts_with('/')) return {};
    for (const auto& mount :
         systemd::mounts_of(agent::resolve_if_responsive(path).value_or(path), kSystemctlNs)) {
        if (!mount.active) {
            systemd::notify("STATUS=Waiting for " + mount.name);
            DROVER_CHECK(systemd::systemctl({"start", "--no-ask-password", "--", mount.name}, kSystemctlNs)
                             .context(fmt::format("the file system of {} is not mounted", path)));
            systemd::notify("STATUS=");
        }
        units.insert(mount.name);
    }
    return {};
}

// Asks for the volumes' mounts without waiting, since a volume must not delay the agent.
void request_volume_mounts(const agentconfig::Client& client, std::set<std::string>& units) {
    for (const auto& [path, volume] : agent::probe_static_volumes(client, agent::kQuickProbeNs))
        for (const auto& mount : systemd::mounts_of(volume ? volume->real_path : path, kSystemctlNs))
            if (units.insert(mount.name).second && !mount.active)
                static_cast<void>(systemd::systemctl(
                    {"start", "--no-block", "--no-ask-password", "--", mount.name}, kSystemctlNs));
}

// Only orders the units: a dependency would stop all tasks when one volume is unmounted.
Status stop_tasks_before(const std::set<std::string>& mounts) {
    const auto dir = fmt::format("/run/systemd/system/{}.d", cgroup::kTasksUnit), file = dir + "/mounts.conf";
    const auto text = fmt::format("[Unit]\nAfter={}\n", join({mounts.begin(), mounts.end()}, " "));
    if (mounts.empty() || read_file(file).value_or("") == text) return {};
    DROVER_CHECK(make_dirs(dir, 0755));
    DROVER_CHECK(write_file_durable(file, text, 0644));
    DROVER_CHECK(systemd::systemctl({"daemon-reload"}, kSystemctlNs));
    return {};
}

Status record_for_purge(const agentconfig::Client& client) {
    DROVER_CHECK(add_to_unit_record(kCgroupsRecord, client.cgroup_parent()));
    for (const auto& dir : {client.state_dir(), client.alloc_dir(), client.alloc_mounts_dir()})
        DROVER_CHECK(add_to_unit_record(kDirectoriesRecord, dir));
    return {};
}

}  // namespace

std::string default_cgroup_parent() {
    if (!path_exists(kTasksUnitDir) || cgroup::mounted().version != cgroup::Version::V2)
        return cgroup::kDefaultParent;
    const auto shown =
        systemd::systemctl({"show", "--property=ControlGroup", "--value", cgroup::kTasksUnit}, kMinute);
    // If systemd does not respond, assume the place that the unit file asks for.
    const auto unit = shown ? std::string(trim(*shown)) : fmt::format("/{}", cgroup::kTasksUnit);
    return unit.starts_with('/') ? join_path(unit.substr(1), cgroup::kDefaultParent) : cgroup::kDefaultParent;
}

// logd runs from a client's start until it has stopped its tasks.
bool may_have_tasks(const agentconfig::AgentConfig& config) {
    const auto path = client_with_directories(config).state_dir() + "/logd";
    const UniqueFd dir(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!config.client().enabled() || !dir) return false;
    for (const char* name : {logd::kKeeperSocket, logd::kWorkerSocket})
        if (UniqueFd(sys::connect_at(dir.get(), name, SOCK_NONBLOCK)) || errno == EAGAIN) return true;
    return false;
}

Result<std::vector<std::string>> prepare_under_systemd(const agentconfig::AgentConfig& config) {
    std::vector<std::string> warnings;
    if (!systemd::runs_as_unit() || !path_exists(kTasksUnitDir)) return warnings;
    std::set<std::string> mounts;
    const auto& client = config.client();
    for (const auto& dir : std::set{config.data_dir(), config.server().data_dir(), client.state_dir(),
                                    client.alloc_dir(), client.host_volumes_dir()})
        DROVER_CHECK(await_mounts(dir, mounts));
    if (!client.enabled() || ::geteuid() != 0) return warnings;
    request_volume_mounts(client, mounts);
    for (const auto& done : {stop_tasks_before(mounts), record_for_purge(client_with_directories(config))})
        if (!done) warnings.push_back(done.error().message());
    return warnings;
}

}  // namespace drover::daemon
