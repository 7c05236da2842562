// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/oci_driver.h"

#include <unistd.h>

#include "base/disk_usage.h"
#include "base/files.h"
#include "base/log.h"
#include "base/subprocess.h"
#include "cgroup/controllers.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/runtime.h"
#include "drivers/bundle/user_namespace.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"
#include "drivers/container/permissions.h"
#include "drivers/oci/container_request.h"
#include "drivers/oci/restricted.h"
#include "net/bridge.h"
#include "net/ip.h"

namespace drover::drivers::oci {

OciDriver::~OciDriver() {
    {
        std::lock_guard lock(mutex_);
        closing_ = true;
    }
    collector_wakeup_.notify_one();
    if (collector_.joinable()) collector_.join();
}

sdk::Capabilities OciDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = sdk::FsIsolation::Image,
            .network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group, sdk::NetworkMode::Task},
            .disable_log_collection = config().docker.disable_log_collection,
            .prefetch_keys = {"auth", "auth_soft_fail", "force_pull", "image", "image_pull_timeout", "load"},
            .isolation = IdMapper::is_supported() ? Isolation::Restricted : Isolation::Baseline};
}

Status OciDriver::set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) {
    DROVER_TRY(OciPluginConfig config, decode_plugin_config(msgpack));
    configure(config.docker.state_dir, agent);
    cores_ = usable_cores(agent);
    std::lock_guard lock(mutex_);
    config_ = std::move(config);
    return {};
}

OciPluginConfig OciDriver::config() const {
    std::lock_guard lock(mutex_);
    return config_;
}

sdk::Fingerprint OciDriver::fingerprint() {
    const auto undetected = [](std::string reason) {
        return sdk::Fingerprint{{}, sdk::Health::Undetected, std::move(reason), ""};
    };
    if (::geteuid() != 0) return undetected("requires root privileges");
    if (task_cgroup("").empty()) return undetected("requires cgroups");
    // Also covers images left by an earlier plugin process, and a disk that something else is filling.
    if (path_exists(images_dir())) request_collection();
    if (const Status repaired = path_exists(bundles_dir()) ? net::repair_firewall() : Status(); !repaired)
        log::warn(name(), "cannot restore the firewall rules", {{"error", repaired.error().message()}});

    const OciPluginConfig plugin = config();
    const auto runtime = find_runtime(plugin.runtime);
    if (!runtime) return undetected(runtime.error().message());
    if (const auto mounted = check_data_root(); !mounted)
        return cannot_start_tasks(mounted.error().message());
    if (const auto dir = plugin.data_root.empty() ? state_dir() : plugin.data_root; is_on_overlayfs(dir))
        return undetected(fmt::format("cannot store layers in {}, which is itself on overlayfs", dir));
    if (const auto usable = cgroup::require_resource_controllers(); !usable)
        return cannot_start_tasks(usable.error().message());
    const auto identity = file_identity(*runtime);
    if (!identity) return undetected(identity.error().message());
    const auto trial = [this, path = *runtime] { return try_runtime(path); };
    const auto occasion = fmt::format("{} {}", *identity, failed_launches_.load());
    if (const Status tried = trial_.check(occasion, trial, context().fingerprint_changed); !tried)
        return cannot_start_tasks(
            fmt::format("trial container with {}: {}", *runtime, tried.error().message()));

    sdk::Fingerprint found{{}, sdk::Health::Healthy, "Healthy", ""};
    found.attributes["driver.oci"] = {true, ""};
    found.attributes["driver.oci.runtime"] = {*runtime, ""};
    report_unpatched_runc(name(), runtime_version(*runtime, *identity), found.attributes);
    report_permissions(plugin.docker, {kTaskRuntimes.begin(), kTaskRuntimes.end()}, found.attributes);
    if (!plugin.docker.allow_privileged)
        found.attributes["driver.oci.min.oom_score_adj"] = {plugin.docker.oom_score_adj, ""};
    found.attributes["driver.oci.init"] = {find_init_program().value_or(""), ""};
    found.attributes["driver.oci.os_type"] = {std::string("linux"), ""};
    if (const auto subnet = net::Subnet::parse(plugin.bridge_subnet))
        found.attributes["driver.oci.bridge_ip"] = {subnet->gateway().text(), ""};
    if (const auto subnet = net::Subnet::parse(plugin.bridge_subnet_ipv6))
        found.attributes["driver.oci.bridge_ipv6"] = {subnet->gateway().text(), ""};
    return found;
}

std::string OciDriver::runtime_version(const std::string& path, const std::string& identity) {
    if (const std::lock_guard lock(mutex_); identity == versioned_runtime_) return runtime_version_;
    const auto answer = run_command({path, "--version"}, {.timeout_ns = kRuntimeNs});
    if (!answer) return "";
    const std::lock_guard lock(mutex_);
    versioned_runtime_ = identity;
    return runtime_version_ = runc_version(answer->output);
}

Result<sdk::TaskStorage> OciDriver::task_storage(const std::string& task_id) {
    DROVER_TRY(const auto deleted, ProcessDriver::task_storage(task_id));
    const std::string dir = bundle_dir(task_id), layer_dir = writable_dir(dir);
    const auto stored = tree_usage(dir) + (layer_dir == dir ? FileUsage() : tree_usage(layer_dir));
    return sdk::TaskStorage{deleted.bytes + stored.bytes, deleted.inodes + stored.inodes};
}

Status OciDriver::recover_task(const sdk::TaskHandle& handle) {
    // A restarted agent must not wait for a start in progress, and will start the task again.
    if (const auto start = find_start(handle.config.id)) start->stop.request_stop();
    return ProcessDriver::recover_task(handle);
}

Status OciDriver::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    const std::string chosen =
        signal.empty() ? Record::read(bundle_dir(task_id)).value_or(Record()).stop_signal : signal;
    return ProcessDriver::stop_task(task_id, timeout_ns, chosen.empty() ? "SIGTERM" : chosen);
}

Result<sdk::TaskStatus> OciDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(auto status, ProcessDriver::inspect_task(task_id));
    if (const auto record = Record::read(bundle_dir(task_id))) {
        status.attributes["image_id"] = record->image_id;
        status.network = record->network();
    }
    return status;
}

Status OciDriver::confine_task(const std::string& task_id, const std::string& shared_cpus) {
    const auto record = Record::read(bundle_dir(task_id));
    return record && record->own_cpuset ? Status() : ProcessDriver::confine_task(task_id, shared_cpus);
}

Result<sdk::ExecProgram> OciDriver::exec_program(const sdk::ProcessTask& task,
                                                 const sdk::ExecRequest& request) {
    DROVER_TRY(auto program, runtime_exec(config().runtime, bundle_dir(task.id()), task, request,
                                          CommandLookup::PathFirst));
    // The runtime joins the network in the bundle, unless the container has a user namespace.
    if (!path_exists(userns_run_dir(bundle_dir(task.id())))) program.network_namespace.clear();
    ensure_apparmor_profile();  // the runtime applies the container's profile again
    DROVER_TRY(const std::string shim, shim_path());
    if (denies_setuid(bundle_dir(task.id()))) deny_newer_calls(shim, program);
    return program;
}

std::vector<OciDriver::Record> OciDriver::unclaimed_tasks(const std::string& id_prefix) {
    std::vector<Record> records;
    const std::string prefix = id_prefix.empty() ? "" : sdk::task_dir_name(id_prefix);
    for (const std::string& entry : list_dir(bundles_dir()).value_or(std::vector<std::string>())) {
        if (!entry.starts_with(prefix)) continue;
        auto record = Record::read(join_path(bundles_dir(), entry));
        if (record && !find_start(record->task_id) && !ProcessDriver::inspect_task(record->task_id))
            records.push_back(std::move(*record));
    }
    return records;
}

void OciDriver::remove_dangling_tasks(const DockerDangling& policy) {
    for (const Record& record : unclaimed_tasks("")) {
        // While its directory exists, an agent may still recover the task.
        if (path_exists(record.task_dir) ||
            unix_now() - record.created_unix_ns < policy.creation_grace.count())
            continue;
        log::info(name(), "found a dangling task", {{"task", record.task_id}});
        if (policy.dry_run) continue;
        if (const Status removed = destroy_task(record.task_id, sdk::Force::Yes); !removed)
            log::warn(name(), "cannot clean up",
                      {{"task", record.task_id}, {"error", removed.error().message()}});
    }
}

void OciDriver::request_collection() {
    std::lock_guard lock(mutex_);
    if (closing_) return;
    if (!collector_.joinable()) collector_ = std::thread([this] { run_collector(); });
    collection_requested_ = true;
    collector_wakeup_.notify_one();
}

void OciDriver::run_collector() {
    int64_t last_sweep = mono_now();
    for (std::unique_lock lock(mutex_); !closing_;) {
        collection_requested_ = false;
        const DockerPluginConfig plugin = config_.docker;
        lock.unlock();
        const int64_t period = plugin.dangling().period.count();
        if (plugin.dangling().enabled && mono_now() - last_sweep >= period) {
            remove_dangling_tasks(plugin.dangling());
            last_sweep = mono_now();
        }
        const std::chrono::nanoseconds pause(
            std::min(period, store().collect(to_image_settings(plugin)).value_or(period)));
        remove_orphaned_layers();
        const images::StoreUsage usage = store().usage();
        lock.lock();
        usage_ = usage;
        collector_wakeup_.wait_for(lock, pause, [&] { return collection_requested_ || closing_; });
    }
}

}  // namespace drover::drivers::oci
