// SPDX-License-Identifier: Apache-2.0
// From a task's config to a running container, and from a container that is there to a task. Every step can
// be cut off by a kill -9: the record comes first, the container carries the task's id, and whoever comes
// next (the same start again, a recovery, a destroy, the search for dangling ones) takes it from there.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "cdi/registry.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/common/device_access.h"
#include "drivers/common/mount_targets.h"
#include "drivers/container/container_devices.h"
#include "drivers/container/container_spec.h"
#include "drivers/docker/docker_adopted.h"
#include "drivers/docker/docker_driver.h"
#include "drivers/docker/docker_request.h"
#include "drivers/docker/docker_user.h"
#include "drivers/docker/read_only_copies.h"
#include "drover/resolv_conf.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers {
namespace {

constexpr int32_t kHandleVersion = 1;
constexpr char kRecordFile[] = "/record";
constexpr char kPinnedMounts[] = "/mounts";
constexpr char kReadOnlyCopies[] = "/read-only";
constexpr char kNewVolumesFile[] = "/new-volumes";  // a name a line

// For people who look at a stored handle; recovery needs the task's id only.
struct HandleState {
    std::string container_id;
};
const sdk::Schema<HandleState>& handle_schema() {
    static const auto schema =
        sdk::Schema<HandleState>().optional("container_id", &HandleState::container_id);
    return schema;
}

Status check_output(const std::string& path, std::string_view which) {
    if (path.empty() || path_exists(path)) return {};
    return make_error(Code::NotFound, "{}: \"{}\" does not exist", which, path);
}

// What may be free again when the restart policy tries once more.
bool may_pass(const std::string& message) {
    for (const char* text :
         {"port is already allocated", "address already in use", "no space left on device", "cannot join network of"})
        if (message.find(text) != std::string::npos) return true;
    return false;
}

// The address that docker's word for the machine stands for in an allocation's network; empty: the job has no
// use for it.
Result<std::string> host_gateway(Engine& engine, const DockerTaskConfig& config,
                                 const std::string& network_container) {
    if (!uses_host_gateway(config)) return std::string();
    DROVER_TRY(const ContainerInfo network, engine.inspect(network_container));
    DROVER_TRY(const std::string routes, read_file(fmt::format("/proc/{}/net/route", network.pid), 1 << 20));
    std::string gateway = default_gateway(routes);
    if (gateway.empty())
        return make_error(Code::FailedPrecondition,
                          "extra_hosts: host-gateway: the allocation's network has no gateway");
    return gateway;
}

// A file that the namespace's owner would have written, were it not another container.
Status write_network_files(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                           const std::string& gateway, const std::string& dir, ContainerFacts& facts) {
    if (const auto dns = container_dns(task, config)) {
        facts.resolv_conf = dir + "/resolv.conf";
        DROVER_CHECK(
            write_file(facts.resolv_conf, sdk::resolv_conf(dns, sdk::Loopback::Own).value_or(""), 0644));
    }
    std::string hosts;
    if (task.network_isolation->hosts)
        hosts += task.network_isolation->hosts->address + " " +
                 oci::host_names(task.network_isolation->hosts->hostname) + "\n";
    DROVER_TRY(const std::string extra, extra_hosts_lines(config, gateway));
    hosts += extra;
    if (!hosts.empty()) {
        facts.hosts = dir + "/hosts";
        DROVER_CHECK(write_file(facts.hosts, "127.0.0.1 localhost\n::1 localhost\n" + hosts, 0644));
    }
    return {};
}

Result<std::string> network_container(const sdk::TaskConfig& task) {
    if (!task.network_isolation || task.network_isolation->path.empty()) return std::string();
    const auto& labels = task.network_isolation->labels;
    auto found = labels.find("docker_sandbox_container_id");
    if (found == labels.end())
        return make_error(
            Code::FailedPrecondition,
            "the allocation's network {} was not created by the docker driver, so a container cannot join it",
            task.network_isolation->path);
    return found->second;
}

// The daemon mounts in the order of depth. Only it can see the image.
Status check_mount_targets(const ContainerSpec& spec) {
    std::vector<PlannedMount> mounts;
    mounts.reserve(spec.binds.size() + spec.mounts.size());
    for (const auto& bind : spec.binds) mounts.push_back({bind.source, bind.target});
    for (const auto& mount : spec.mounts) mounts.push_back({mount.source, mount.target});
    std::ranges::stable_sort(mounts, {},
                             [](const PlannedMount& mount) { return oci::path_depth(mount.target); });
    DROVER_CHECK(resolve_mount_targets("", std::move(mounts)));
    return {};
}

}  // namespace

Result<sdk::StartedTask> DockerDriver::start_task(const sdk::TaskConfig& task) {
    {
        std::lock_guard lock(mutex_);
        if (tasks_.count(task.id) || !starting_.insert(task.id).second)
            return make_error(Code::AlreadyExists, "task {} already exists", task.id);
    }
    auto started = start_unknown(task);
    std::lock_guard lock(mutex_);
    starting_.erase(task.id);
    start_over_.notify_all();
    return started;
}

Status DockerDriver::check_start(const sdk::TaskConfig& task) {
    DROVER_TRY(const auto wanted, docker_task_schema().decode(task.msgpack_driver_config));
    const DockerPluginConfig plugin = config();
    DROVER_CHECK(
        container_spec(task, wanted, plugin, {.image = wanted.image, .runtimes = plugin.allow_runtimes}));
    if (!wanted.load.empty()) DROVER_CHECK(find_archive(task, wanted.load));
    return {};
}

Status DockerDriver::prefetch_task(const sdk::TaskConfig& task) {
    DROVER_TRY(const auto config, docker_task_schema().decode(task.msgpack_driver_config));
    if (!config.load.empty()) return {};  // the archive arrives with the task's artifacts
    DROVER_TRY(Core * core, this->core());
    Status pulled = core->images.prefetch(task, config, this->config(),
                                          [this, task](const std::string& message, const StringMap& notes) {
                                              tell(task.id, task.alloc_id, task.name, message, notes);
                                          });
    core->watch->poke_chores();
    return pulled;
}

Status DockerDriver::remove_task_dir(const std::string& dir) {
    DROVER_CHECK(unmount_read_only_copies(dir + kReadOnlyCopies));
    DROVER_CHECK(sdk::unmount_memory_dir(dir + kPinnedMounts));
    return remove_tree(dir);
}

void DockerDriver::end_start(Core& core, const std::string& task_id) {
    {
        std::lock_guard lock(mutex_);
        if (!starting_.contains(task_id)) return;
    }
    core.images.give_up(task_id);  // a pull may take long; what the daemon makes already, it makes
    std::unique_lock lock(mutex_);
    start_over_.wait(lock, [&] { return !starting_.contains(task_id); });
}

Result<sdk::StartedTask> DockerDriver::start_unknown(const sdk::TaskConfig& task) {
    DROVER_TRY(DockerTaskConfig config, docker_task_schema().decode(task.msgpack_driver_config));
    DROVER_TRY(Core * core, this->core());
    // A host whose plugin died during StartTask asks its successor again: what the first one started is the
    // answer.
    DROVER_TRY(auto before, find_container(*core, task.id));
    auto stored = read_file(core->task_dir(task.id) + kRecordFile, 1 << 20);
    if (before && before->started_ns > 0 && stored) {
        DROVER_TRY(TaskRecord record, task_record_schema().decode(*stored));
        keep_volumes(*core, core->task_dir(task.id), before->volumes);
        adopt(*core, record, before);
        return started(task, *before, record);
    }
    if (before) DROVER_CHECK(core->engine->remove(before->id));
    auto running = [&] {
        const std::stop_callback on_stop(sdk::current_call().stop, [&] { core->images.give_up(task.id); });
        return run_container(*core, task, config);
    }();
    if (running) return running;
    // Nothing of a start that failed is left; what cannot be removed now (no daemon) is found as dangling
    // later.
    auto half = find_container(*core, task.id);
    const bool gone = half && (!*half || core->engine->remove((*half)->id)) &&
                      remove_new_volumes(*core, core->task_dir(task.id));
    core->images.release(task.id, this->config());
    if (Status removed = gone ? remove_task_dir(core->task_dir(task.id)) : Status(); !removed)
        log::warn(name(), "cannot clean up", {{"task", task.id}, {"error", removed.error().message()}});
    core->watch->poke_chores();
    return running;
}

Result<sdk::StartedTask> DockerDriver::run_container(Core& core, const sdk::TaskConfig& task,
                                                     const DockerTaskConfig& config) {
    DockerPluginConfig plugin = this->config();
    if (!plugin.disable_log_collection) {
        DROVER_CHECK(check_output(task.stdout_path, "stdout"));
        DROVER_CHECK(check_output(task.stderr_path, "stderr"));
    }
    // Before the pull: what the job has wrong is said at once. The daemon's runtimes are asked for later.
    {
        DockerTaskConfig early = config;
        early.runtime.clear();
        DROVER_CHECK(
            container_spec(task, early, plugin, {.image = config.image, .owner = "", .cores = cores_}));
    }
    const std::string dir = core.task_dir(task.id);
    DROVER_CHECK(make_dirs(dir, 0700));
    DROVER_TRY(
        std::string image,
        core.images.acquire(task, config, plugin,
                            [this, id = task.id, alloc_id = task.alloc_id, name = task.name](
                                const std::string& message, const StringMap& notes) {
                                tell(id, alloc_id, name, message, notes);
                            }));
    TaskRecord record{.task_id = task.id,
                      .alloc_id = task.alloc_id,
                      .name = task.name,
                      .image_id = image,
                      .stdout_path = task.stdout_path,
                      .stderr_path = task.stderr_path,
                      .tty = config.tty,
                      .keep_container = !plugin.collection().container};
    record.group_network = task.network_isolation.has_value();
    record.advertise_ipv6 = config.advertise_ipv6_address;
    record.ports = container_ports(task, config);
    DROVER_CHECK(write_file_durable(dir + kRecordFile, task_record_schema().encode(record)));
    DROVER_TRY(std::string id, make_container(core, task, config, record, dir));
    // Most programs work without an account, which a read-only root cannot get.
    if (const auto prepared = prepare_container_user(*core.engine, id, task); !prepared)
        tell(task.id, task.alloc_id, task.name,
             "Cannot set up the task's user: " + prepared.error().message(), {});
    if (sdk::current_call().stop.stop_requested())
        return Error(Code::Cancelled, "the task was stopped before it started");
    if (Status ran = core.engine->start(id); !ran) {
        const bool again = may_pass(ran.error().message()) || ran.error().retry() == Retry::Yes;
        return std::move(ran).error().context("start container").with_retry(again ? Retry::Yes : Retry::No);
    }
    // The container has its own mounts now. After a failure here, remove_task_dir() tries again.
    static_cast<void>(unmount_read_only_copies(dir + kReadOnlyCopies));
    static_cast<void>(sdk::unmount_memory_dir(dir + kPinnedMounts));
    auto running = core.engine->inspect(id);
    keep_volumes(core, dir, running ? running->volumes : std::vector<std::string>());
    DROVER_TRY(const ContainerInfo info, std::move(running));
    log::info(name(), "task started", {{"task", task.id}, {"container", id}, {"pid", info.pid}});
    adopt(core, record, info);
    return started(task, info, record);
}

Result<std::string> DockerDriver::make_container(Core& core, const sdk::TaskConfig& task,
                                                 const DockerTaskConfig& config, const TaskRecord& record,
                                                 const std::string& dir) {
    ContainerFacts facts{.image = record.image_id, .owner = core.owner, .cores = cores_};
    DROVER_TRY(facts.network_container, network_container(task));
    if (!facts.network_container.empty()) {  // by this the network's container is found should nobody ask for its end
        DROVER_CHECK(make_dirs(core.root + "/networks", 0700));
        DROVER_CHECK(write_file_durable(core.network_file(task.alloc_id), task.alloc_dir));
    }
    if (!config.network_mode.empty()) facts.network_container.clear();
    if (!facts.network_container.empty()) {
        DROVER_TRY(const std::string gateway, host_gateway(*core.engine, config, facts.network_container));
        DROVER_CHECK(write_network_files(task, config, gateway, dir, facts));
    }
    if (!config.runtime.empty() || !task.cdi_devices.empty() ||
        task.device_env.count("NVIDIA_VISIBLE_DEVICES")) {
        DROVER_TRY(DaemonInfo daemon, core.engine->info());
        facts.runtimes = daemon.runtimes;
        facts.daemon_supports_cdi = daemon.supports_cdi;
    }
    if (!facts.daemon_supports_cdi) {
        DROVER_TRY(facts.cdi_edits, cdi::load_edits(docker_cdi_devices(task, facts)));
    }
    const DockerPluginConfig plugin = plugin_config_for(task, this->config());
    PinnedFiles pins(dir + kPinnedMounts);
    if (!plugin.volumes_enabled()) facts.pins = &pins;  // otherwise a job may mount any host path anyway
    DROVER_TRY(auto spec, container_spec(task, config, plugin, facts));
    for (auto& device : spec.devices) {  // the daemon copies a node's owner and mode
        const auto node = closed_node(device.host_path);
        if (!node || std::ranges::count(task.devices, device.host_path, &sdk::DeviceNode::host_path) == 0)
            continue;
        DROVER_CHECK(make_dirs(dir + "/devices", 0700));
        const auto path = fmt::format("{}/devices/{}", dir, &device - spec.devices.data());
        if (make_open_node(path, node->st_mode & S_IFMT, node->st_rdev))
            device.host_path = path;  // needs root
    }
    DROVER_TRY(const auto body, docker_request(spec, task, config, plugin, facts));
    DROVER_CHECK(pins.mount());
    DROVER_CHECK(check_mount_targets(spec));
    DROVER_CHECK(note_new_volumes(core, spec, dir));
    ReadOnlyCopies copies{.spec = spec, .replaced = {}, .left = {}};
    if (const auto daemon = daemon_info(); !daemon || !daemon->maps_users) {  // such a daemon keeps the flags
        DROVER_TRY(copies, mount_read_only_copies(dir + kReadOnlyCopies, spec));
    }
    DROVER_TRY(const auto body_with_copies, docker_request(copies.spec, task, config, plugin, facts));
    const auto attempts = config.container_exists_attempts.value_or(this->config().container_exists_attempts);
    auto id = create_named(core, task, body_with_copies, attempts);
    const bool copies_unseen = !id && id.error().message().find(dir + kReadOnlyCopies) != std::string::npos;
    if (copies_unseen) {
        copies.left.insert(copies.left.end(), copies.replaced.begin(), copies.replaced.end());
        id = create_named(core, task, body, attempts);
    }
    if (id && !copies.left.empty())
        tell(task.id, task.alloc_id, task.name,
             fmt::format(
                 "Docker may drop nosuid, nodev and noexec from the read-only mounts at {}. To keep "
                 "them, run the agent as root in the daemon's mount namespace, and use no SELinux label",
                 join(copies.left, ", ")),
             {});
    if (id) return id;
    Error error = std::move(id).error();
    // The image went away between the look and now.
    const bool again =
        error.retry() == Retry::Yes || error.code() == Code::NotFound || error.code() == Code::AlreadyExists ||
        may_pass(error.message());
    return std::move(error).context("create container").with_retry(again ? Retry::Yes : Retry::No);
}

Status DockerDriver::note_new_volumes(Core& core, const ContainerSpec& spec, const std::string& dir) {
    std::lock_guard lock(core.volumes_mutex);
    // An earlier start of the same task may have been cut off between this and its end.
    std::string noted = read_file(dir + kNewVolumesFile, 1 << 20).value_or("");
    for (const std::string& volume : named_volumes(spec)) {
        DROVER_TRY(bool there, core.engine->has_volume(volume));
        if (!there) noted += volume + "\n";
    }
    if (noted.empty()) return {};
    return write_file_durable(dir + kNewVolumesFile, noted);
}

void DockerDriver::keep_volumes(Core& core, const std::string& dir, const std::vector<std::string>& used) {
    std::lock_guard lock(core.volumes_mutex);
    ::unlink((dir + kNewVolumesFile).c_str());
    if (used.empty()) return;
    for (const std::string& entry : list_dir(core.root + "/tasks").value_or(std::vector<std::string>())) {
        const std::string file = core.root + "/tasks/" + entry + kNewVolumesFile;
        auto noted = read_file(file, 1 << 20);
        if (!noted) continue;
        std::string left;
        for (const std::string& volume : split(*noted, '\n'))
            if (!volume.empty() && std::find(used.begin(), used.end(), volume) == used.end()) left += volume + "\n";
        // Rather a volume too many than one too few.
        if (left != *noted && (left.empty() || !write_file_durable(file, left))) ::unlink(file.c_str());
    }
}

// An Error: there is no daemon. A volume that cannot be removed is in use: another task's now.
Status DockerDriver::remove_new_volumes(Core& core, const std::string& dir) {
    std::lock_guard lock(core.volumes_mutex);
    auto noted = read_file(dir + kNewVolumesFile, 1 << 20);
    if (!noted) return {};
    for (const std::string& volume : split(*noted, '\n')) {
        if (volume.empty()) continue;
        Status removed = core.engine->remove_volume(volume);
        log::info(name(), "removed a volume after a failed start",
                  {{"volume", volume}, {"result", removed ? "ok" : removed.error().message()}});
        if (!removed && removed.error().retry() == Retry::Yes) return removed;
    }
    return {};
}

// A name that is taken is an older start's of the same task when it carries its labels: that one goes.
Result<std::string> DockerDriver::create_named(Core& core, const sdk::TaskConfig& task, const nlohmann::json& body,
                                               int64_t attempts) {
    const std::string name = container_name(task);
    Backoff pause_ms(100, 2000);
    for (int64_t left = attempts;; --left) {
        auto id = core.engine->create(name, body);
        if (id || id.error().code() != Code::AlreadyExists || left <= 0) return id;
        auto other = core.engine->inspect(name);
        if (!other && other.error().code() == Code::NotFound) {
            // It has gone just now, or is being made: the daemon gives the name first.
            sys::nap_ms(pause_ms.next());
            continue;
        }
        if (!other) return id;
        auto label = [&](const char* key) {
            auto found = other->labels.find(key);
            return found == other->labels.end() ? std::string() : found->second;
        };
        // Without the task label it is Nomad's, from before the node was migrated.
        if (label(kAllocLabel) != task.alloc_id || (label(kTaskLabel).empty() && other->running))
            return make_error(Code::FailedPrecondition,
                              "the name {} is taken by container {}, which drover does not manage", name,
                              other->id);
        // An ended one that its host still knows keeps its name, and so does one that cannot be removed yet.
        const bool known = find(label(kTaskLabel)).has_value();
        if (!known)
            log::info(this->name(), "removing an older container of the task",
                      {{"task", task.id}, {"container", other->id}});
        if (known || !core.engine->remove(other->id))
            return core.engine->create(name + "-" + task.id.substr(task.id.rfind('/') + 1), body);
    }
}

sdk::StartedTask DockerDriver::started(const sdk::TaskConfig& task, const ContainerInfo& info,
                                       const TaskRecord& record) {
    sdk::StartedTask out;
    out.handle = {.version = kHandleVersion,
                  .config = task,
                  .state = sdk::TaskState::Running,
                  .driver_state = handle_schema().encode({.container_id = info.id})};
    out.network = network_of(record, info);
    return out;
}

Result<std::optional<ContainerInfo>> DockerDriver::find_container(Core& core, const std::string& task_id) {
    if (const auto adopted = load_adopted(core.task_dir(task_id))) {
        auto info = core.engine->inspect(adopted->container_id());
        if (!info && info.error().code() != Code::NotFound) return std::move(info).error();
        return info ? std::optional(std::move(*info)) : std::nullopt;
    }
    DROVER_TRY(auto found, core.engine->list({std::string(kTaskLabel) + "=" + task_id}));
    if (found.empty()) return std::optional<ContainerInfo>();
    DROVER_TRY(ContainerInfo info, core.engine->inspect(found.front().id));
    return std::optional<ContainerInfo>(std::move(info));
}

DockerDriver::TaskPtr DockerDriver::adopt(Core& core, TaskRecord record,
                                          const std::optional<ContainerInfo>& info) {
    const std::string id = record.task_id;
    TaskPtr task = std::make_shared<DockerTask>(std::move(record), core.task_dir(id));
    if (info) task->seen(*info);
    {
        std::lock_guard lock(mutex_);
        auto [at, fresh] = tasks_.emplace(id, task);
        if (!fresh) return at->second;
    }
    core.images.adopt(id, task->record.image_id);
    if (info) follow(core, task);
    // Also when it ran a moment ago: its end may have come before the task was known here.
    look(core, task);
    return task;
}

void DockerDriver::follow(Core& core, const TaskPtr& task) {
    const auto since_ns = collect_logs_since(task->dir);
    task->logged_by_nomad = !since_ns;
    if (config().disable_log_collection || !since_ns) return;
    core.logs.add(task->record.task_id, {.container_id = task->container().id,
                                         .spool_dir = task->dir,
                                         .stdout_path = task->record.stdout_path,
                                         .stderr_path = task->record.stderr_path,
                                         .tty = task->record.tty,
                                         .since_ns = *since_ns});
}

Status DockerDriver::recover_task(const sdk::TaskHandle& handle) {
    const std::string& id = handle.config.id;
    if (find(id)) return {};
    const bool adopted = handle.version == migrate::kAdoptedHandleVersion;
    if (adopted) migrated_ = true;
    if (!adopted && !handle.driver_state.empty() && handle.version != kHandleVersion)
        return make_error(Code::InvalidArgument, "handle version: expected {}, found {}", kHandleVersion,
                          handle.version);
    DROVER_TRY(Core * core, this->core());
    end_start(*core, id);
    if (find(id)) return {};
    if (adopted) DROVER_CHECK(save_adopted(core->task_dir(id), handle.driver_state));
    auto stored = read_file(core->task_dir(id) + kRecordFile, 1 << 20);
    auto container = find_container(*core, id);
    // Without a daemon nothing is known to have ended: the task is taken as it was, and looked at when the
    // daemon is back.
    if (!container && !(container.error().retry() == Retry::Yes && (stored || adopted)))
        return std::move(container).error().context("recover task " + id);
    std::optional<ContainerInfo> info;
    if (container) info = *container;
    if (container && (!info || info->started_ns == 0)) return sdk::task_not_found(id);
    TaskRecord record{.task_id = id,
                      .alloc_id = handle.config.alloc_id,
                      .name = handle.config.name,
                      .image_id = info ? info->image_id : "",
                      .stdout_path = handle.config.stdout_path,
                      .stderr_path = handle.config.stderr_path,
                      .tty = info && info->tty,
                      .keep_container = !config().collection().container};
    if (stored) {
        DROVER_TRY(record, task_record_schema().decode(*stored));
    } else {
        DROVER_CHECK(make_dirs(core->task_dir(id), 0700));
        DROVER_CHECK(
            write_file_durable(core->task_dir(id) + kRecordFile, task_record_schema().encode(record)));
    }
    adopt(*core, std::move(record), info);
    if (adopted) core->watch->poke_chores();
    log::info(name(), "task recovered",
              {{"task", id}, {"container", info ? info->id : "unknown (daemon unreachable)"}});
    return {};
}

}  // namespace drover::drivers
