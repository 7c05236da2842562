// SPDX-License-Identifier: Apache-2.0
// The life of a task once it runs. Starting is in docker_start.cpp, what happens by itself in
// docker_upkeep.cpp.
#include "drivers/docker/docker_driver.h"

#include <nlohmann/json.hpp>

#include "adopt/logs.h"
#include "base/clock.h"
#include "base/disk_usage.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cgroup/cgroup.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"
#include "drivers/container/container_spec.h"
#include "drivers/container/permissions.h"
#include "drivers/docker/docker_adopted.h"
#include "drover/process_task.h"
#include "drover/signals.h"
#include "plugin-sdk/process/signal_all.h"

namespace drover::drivers {
namespace {

constexpr int64_t kKillNs = kMinute;  // how long the daemon may take to end a killed container
constexpr int64_t kBelievedNs = 30 * kSecond;  // what it has said, and that it cannot run our tasks

Result<std::string> socket_of(const std::string& endpoint) {
    constexpr std::string_view kUnix = "unix://";
    if (!starts_with(endpoint, kUnix) || endpoint.size() <= kUnix.size() || endpoint[kUnix.size()] != '/')
        return make_error(Code::InvalidArgument, "endpoint: expected \"unix:///path\", found \"{}\"",
                          endpoint);
    return endpoint.substr(kUnix.size());
}

// The container's group below the hierarchies' roots, as Cgroup takes it. Its first process may have put
// itself into one below that (systemd does, and a daemon in a container).
Result<std::string> cgroup_of(const ContainerInfo& container) {
    DROVER_TRY(std::string text, read_file(fmt::format("/proc/{}/cgroup", container.pid), 1 << 16));
    const bool unified = cgroup::mounted().version == cgroup::Version::V2;
    for (const std::string& line : split(text, '\n')) {
        auto parts = split(line, ':');
        if (parts.size() < 3 || (unified ? parts[0] != "0" : parts[1] != "memory")) continue;
        std::string path = line.substr(parts[0].size() + parts[1].size() + 2);
        if (const size_t at = path.find(container.id); at != std::string::npos)
            path.resize(std::min(path.size(), path.find('/', at)));
        if (path.size() > 1) return path.substr(1);
    }
    return make_error(Code::NotFound, "process {} does not have its own cgroup", container.pid);
}

}  // namespace

DockerDriver::DockerDriver() : engine_(std::make_shared<Engine>("/var/run/docker.sock")) {}
DockerDriver::~DockerDriver() {
    core_.reset();
}

sdk::Capabilities DockerDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = sdk::FsIsolation::Image,
            .network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group, sdk::NetworkMode::Task},
            .must_create_network = true,
            .accepts_mounts = true,
            .disable_log_collection = config().disable_log_collection,
            .dynamic_workload_users = false,
            .prefetch_keys = {"auth", "auth_soft_fail", "force_pull", "image", "image_pull_timeout", "load"},
            .isolation = Isolation::Baseline};  // user namespaces and disk limits are settings of the daemon
}

Status DockerDriver::set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) {
    DROVER_TRY(DockerPluginConfig config, docker_plugin_schema().decode(msgpack));
    DROVER_TRY(std::string socket, socket_of(config.endpoint));
    std::lock_guard lock(mutex_);
    // Tasks stay with the daemon they were started on.
    if (!core_) engine_ = std::make_shared<Engine>(socket);
    config_ = std::move(config);
    info_.reset();
    refused_.reset();
    core_mhz_ = sdk::core_speed_mhz(agent);
    cores_ = usable_cores(agent);
    return {};
}

DockerPluginConfig DockerDriver::config() const {
    std::lock_guard lock(mutex_);
    return config_;
}

std::shared_ptr<Engine> DockerDriver::engine() const {
    std::lock_guard lock(mutex_);
    return engine_;
}

// What a daemon says of itself is believed for a while, as long as it answers.
Result<DaemonInfo> DockerDriver::daemon_info() {
    const auto engine = this->engine();
    std::unique_lock lock(mutex_);
    const auto known = mono_now() < info_until_ ? std::exchange(info_, std::nullopt) : std::nullopt;
    lock.unlock();
    if (known && engine->ping()) {
        lock.lock();
        info_ = known;
        return *known;
    }
    auto info = engine->info();
    lock.lock();
    if (info) {
        info_ = *info;
        info_until_ = mono_now() + kBelievedNs;
    }
    return info;
}

sdk::Fingerprint DockerDriver::fingerprint() {
    DockerPluginConfig plugin = config();
    std::unique_lock lock(mutex_);
    if (refused_ && mono_now() < refused_until_) return *refused_;
    lock.unlock();
    auto info = daemon_info();
    const Status checked = info && !can_run_ ? check_daemon() : Status();
    lock.lock();
    if (!checked) {  // that may have taken a container
        refused_until_ = mono_now() + kBelievedNs;
        return refused_.emplace(sdk::Fingerprint{.attributes = {},
                                                 .health = sdk::Health::Unhealthy,
                                                 .description = checked.error().message(),
                                                 .error = ""});
    }
    can_run_ = info.has_value();
    if (!info) {
        // A daemon that was never here is a machine without docker; one that went away, or has tasks of ours,
        // is unhealthy.
        auto tasks = list_dir(root() + "/tasks");
        const bool known = was_healthy_ || (tasks && !tasks->empty());
        return {.attributes = {},
                .health = known ? sdk::Health::Unhealthy : sdk::Health::Undetected,
                .description = info.error().message(),
                .error = ""};
    }
    was_healthy_ = true;
    std::map<std::string, sdk::Attribute> attributes{
        {"driver.docker", {true, ""}},
        {"driver.docker.version", {info->version, ""}},
        {"driver.docker.os_type", {info->os_type, ""}},
        {"driver.docker.runtimes", {join(info->runtimes, ","), ""}}};
    report_permissions(plugin, info->runtimes, attributes);
    report_unpatched_runc(name(), info->runc_version, attributes);
    if (info->maps_users) attributes["driver.docker.userns"] = {true, ""};
    if (!info->bridge_ip.empty()) attributes["driver.docker.bridge_ip"] = {info->bridge_ip, ""};
    return {.attributes = std::move(attributes),
            .health = sdk::Health::Healthy,
            .description = "Healthy",
            .error = ""};
}

std::string DockerDriver::Core::task_dir(const std::string& task_id) const {
    return root + "/tasks/" + sdk::task_dir_name(task_id);
}

std::string DockerDriver::Core::network_file(const std::string& alloc_id) const {
    return root + "/networks/" + sdk::task_dir_name(alloc_id);
}

std::string DockerDriver::root() const {
    return (!config_.state_dir.empty()          ? config_.state_dir
            : !context().task_state_dir.empty() ? context().task_state_dir
                                                : "/var/lib/drover-plugins/docker") +
           "/.docker";
}

Result<DockerDriver::Core*> DockerDriver::core() {
    std::lock_guard lock(mutex_);
    if (core_) return core_.get();
    auto core = std::make_unique<Core>(engine_, root());
    DROVER_CHECK(make_dirs(core->root + "/tasks", 0700));
    const std::string owner_file = core->root + "/owner";
    if (!path_exists(owner_file)) DROVER_CHECK(write_file_durable(owner_file, new_uuid()));
    DROVER_TRY(core->owner, read_file(owner_file, 4096));
    core->opened_ns = mono_now();
    core->dangling_at = core->opened_ns + config_.dangling().creation_grace.count();
    Core* out = core.get();
    out->watch = std::make_unique<DockerWatch>(
        *out->engine, kAllocLabel,  // the only label that adopted containers have too
        DockerWatch::Hooks{.event = [this, out](const std::string& id,
                                                const std::string& action) { on_event(*out, id, action); },
                           .resync =
                               [this, out] {
                                   for (const TaskPtr& task : all_tasks()) look(*out, task);
                               },
                           .chores = [this, out] { return chores(*out); }});
    core_ = std::move(core);
    return out;
}

Result<DockerDriver::TaskPtr> DockerDriver::find(const std::string& task_id) const {
    std::lock_guard lock(mutex_);
    auto found = tasks_.find(task_id);
    if (found == tasks_.end()) return sdk::task_not_found(task_id);
    return found->second;
}

std::vector<DockerDriver::TaskPtr> DockerDriver::all_tasks() const {
    std::lock_guard lock(mutex_);
    std::vector<TaskPtr> out;
    for (const auto& [id, task] : tasks_) out.push_back(task);
    return out;
}

bool DockerDriver::knows(const std::string& task_id) const {
    std::lock_guard lock(mutex_);
    return tasks_.count(task_id) > 0 || starting_.count(task_id) > 0;
}

Status DockerDriver::wait_task(const std::string& task_id, sdk::ExitCallback done) {
    DROVER_TRY(TaskPtr task, find(task_id));
    task->on_exit(std::move(done));
    return {};
}

// A task that was recovered without a daemon has no container yet.
Result<ContainerInfo> DockerDriver::container_of(const TaskPtr& task) {
    ContainerInfo info = task->container();
    if (!info.id.empty()) return info;
    DROVER_TRY(Core * core, this->core());
    look(*core, task);
    info = task->container();
    if (info.id.empty())
        return Error(Code::Unavailable, "the docker daemon has not reported the task's container yet",
                     Retry::Yes);
    return info;
}

Status DockerDriver::signal_task(const std::string& task_id, const std::string& signal) {
    DROVER_TRY(TaskPtr task, find(task_id));
    std::string_view name = signal;
    const bool to_all = sdk::take_all_processes_prefix(name);
    DROVER_TRY(int number, sdk::parse_signal(name));
    DROVER_TRY(ContainerInfo info, container_of(task));
    // The daemon can signal only the first process. A cgroup without the container's ID may be shared.
    if (const auto path = to_all ? cgroup_of(info).value_or("") : "";
        path.find(info.id) != std::string::npos) {
        DROVER_TRY(const cgroup::Cgroup group, cgroup::Cgroup::open(path));
        return sdk::signal_cgroup(group, number);
    }
    return engine()->kill(info.id, std::to_string(number));
}

Status DockerDriver::confine_task(const std::string& task_id, const std::string& shared_cpus) {
    DROVER_TRY(TaskPtr task, find(task_id));
    DROVER_TRY(const ContainerInfo info, container_of(task));
    const auto shared = info.labels.find(kSharedCpusLabel);
    if (!info.cpus.empty() && (shared == info.labels.end() || shared->second != info.cpus))
        return {};  // the job's choice
    DROVER_TRY(const std::string path, cgroup_of(info));
    DROVER_TRY(cgroup::Cgroup group, cgroup::Cgroup::open(path));
    return group.confine(shared_cpus);
}

Status DockerDriver::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    auto found = find(task_id);
    if (!found || (*found)->exit()) return {};
    const TaskPtr& task = *found;
    auto known = container_of(task);
    if (task->exit()) return {};  // it is gone
    DROVER_TRY(const ContainerInfo info, std::move(known));
    // The image's own is the daemon's to read: it took it with the image.
    std::string first = info.stop_signal.empty() ? "SIGTERM" : info.stop_signal;
    if (!signal.empty()) {
        DROVER_TRY(int number, sdk::parse_signal(signal));
        first = std::to_string(number);
    }
    DROVER_TRY(Core * core, this->core());
    for (const std::string& sent : {first, std::string("KILL")}) {
        Status told = core->engine->kill(info.id, sent);
        const Code code = told ? Code::Ok : told.error().code();
        // It does not run: it has ended, and we are about to see it.
        if (code != Code::Ok && code != Code::FailedPrecondition && code != Code::NotFound) {
            // The agent repeats the stop if the daemon is unreachable.
            if (sent == "KILL" || told.error().retry() == Retry::Yes) return told;
            tell(task_id, task->record.alloc_id, task->record.name,
                 fmt::format("Cannot send the stop signal; SIGKILL follows after {}: {}",
                             format_duration(timeout_ns), told.error().message()),
                 {});
        }
        if (code != Code::Ok) look(*core, task);
        if (task->wait_exit(sent == "KILL" ? kKillNs : timeout_ns)) return {};
    }
    return make_error(Code::DeadlineExceeded, "container {} is still running {} after it was killed", info.id,
                      format_duration(kKillNs))
        .with_retry(Retry::Yes);
}

Status DockerDriver::destroy_task(const std::string& task_id, sdk::Force force) {
    DROVER_TRY(Core * core, this->core());
    end_start(*core, task_id);
    auto found = find(task_id);
    if (found && !(*found)->container_ended()) {
        if (force == sdk::Force::No)
            return make_error(Code::FailedPrecondition, "task {} is still running", task_id);
        DROVER_CHECK(stop_task(task_id, 0, "SIGKILL"));
    }
    // By the label, not by the id: a start that was cut off may have left one that nobody has seen.
    const bool keep = found ? (*found)->record.keep_container : !config().collection().container;
    DROVER_TRY(auto containers, core->engine->list({std::string(kTaskLabel) + "=" + task_id}));
    if (const auto adopted = load_adopted(core->task_dir(task_id))) {
        DROVER_TRY(const auto info, find_container(*core, task_id));
        if (info) {
            containers.emplace_back().id = info->id;
            containers.back().state = info->status;
            migrate::await_end_of_output(*adopted);
        }
    }
    for (const ContainerSummary& container : containers) {
        if (container.state != "created") keep_volumes(*core, core->task_dir(task_id), container.volumes);
        if (!keep) {
            Status removed = core->engine->remove(container.id);
            if (removed || removed.error().retry() == Retry::Yes) {
                DROVER_CHECK(std::move(removed));
                continue;
            }
            if (container.state == "running" || container.state == "paused")
                return std::move(removed).error().with_retry(Retry::Yes);
            // What keeps it busy lets go of it some time. The task need not wait for that: it is dangling from now on.
            log::warn(name(), "cannot remove a container yet",
                      {{"task", task_id}, {"container", container.id}, {"error", removed.error().message()}});
        } else if (Status ended = core->engine->kill(container.id, "KILL");
                   !ended && ended.error().code() != Code::FailedPrecondition) {
            return ended;
        }
    }
    core->logs.remove(task_id);
    DROVER_CHECK(remove_new_volumes(*core, core->task_dir(task_id)));
    core->images.release(task_id, config());
    DROVER_CHECK(remove_task_dir(core->task_dir(task_id)));
    {
        std::lock_guard lock(mutex_);
        tasks_.erase(task_id);
        exits_due_.erase(task_id);
    }
    core->watch->poke_chores();
    return {};
}

Result<std::vector<std::string>> DockerDriver::stored_task_ids() {
    const std::lock_guard lock(mutex_);
    std::set<std::string> ids = starting_;
    for (const auto& [id, task] : tasks_) ids.insert(id);
    // Agents can share a configured directory only if they leave dangling containers alone.
    const bool own_dir = (config_.state_dir.empty() && !context().task_state_dir.empty()) ||
                         (config_.dangling().enabled && !config_.dangling().dry_run);
    if (const std::string dir = root() + "/tasks"; own_dir && path_exists(dir)) {
        DROVER_TRY(const auto names, list_dir(dir));
        for (const std::string& entry : names)
            if (auto id = percent_decode(entry)) ids.insert(std::move(*id));
    }
    return std::vector(ids.begin(), ids.end());
}

Result<sdk::TaskStatus> DockerDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(TaskPtr task, find(task_id));
    auto status = task->status();
    if (status.state != sdk::TaskState::Running) return status;
    if (const auto group = cgroup::Cgroup::open(cgroup_of(task->container()).value_or(""))) {
        status.exit.oom_kills = group->oom_kills();
        status.exit.node_out_of_memory = status.exit.oom_kills > 0 && !group->reached_memory_limit();
    }
    return status;
}

Result<sdk::TaskStorage> DockerDriver::task_storage(const std::string& task_id) {
    DROVER_TRY(TaskPtr task, find(task_id));
    DROVER_TRY(const ContainerInfo info, container_of(task));
    DROVER_TRY(Core * core, this->core());
    DROVER_TRY(const auto stored, core->engine->disk_usage(info.id));
    const auto group = cgroup::Cgroup::open(cgroup_of(info).value_or(""));
    const auto deleted = group && info.running
                             ? deleted_file_usage(group->procs().value_or(std::vector<pid_t>()))
                             : FileUsage();
    return sdk::TaskStorage{deleted.bytes + stored.bytes, deleted.inodes + stored.inodes};
}

// From the container's cgroup, not from the daemon: cheaper by far, and it has what the daemon leaves out.
Result<sdk::TaskStats> DockerDriver::task_stats(const std::string& task_id) {
    DROVER_TRY(TaskPtr task, find(task_id));
    DROVER_TRY(const ContainerInfo info, container_of(task));
    DROVER_TRY(std::string path, cgroup_of(info));
    DROVER_TRY(cgroup::Cgroup group, cgroup::Cgroup::open(path));
    DROVER_TRY(cgroup::Stats now, group.stats());
    double core_mhz = 0;
    {
        std::lock_guard lock(mutex_);
        core_mhz = core_mhz_;
    }
    return task->measure(now, core_mhz);
}

}  // namespace drover::drivers
