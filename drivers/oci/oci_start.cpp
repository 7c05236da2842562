// SPDX-License-Identifier: Apache-2.0
// Creates and removes a task's bundle directory, with its image hold, root file system and network.
#include <fcntl.h>

#include "base/files.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/cdi_edits.h"
#include "drivers/bundle/runtime.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/bundle/work_dir.h"
#include "drivers/cdi/task_edits.h"
#include "drivers/common/command_path.h"
#include "drivers/oci/container_request.h"
#include "drivers/oci/oci_driver.h"
#include "drivers/oci/restricted.h"
#include "drover/signals.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers::oci {
namespace {

constexpr int64_t kLaunchSlotNs = 3 * kSecond;  // a launch that takes longer probably waits for a volume
constexpr char kRecordFile[] = "/record";
constexpr char kPinsDir[] = "/mounts";
constexpr char kMappedDir[] = "/mapped";
constexpr char kRootDir[] = "/rootfs";  // of images::mount_root()

Result<int64_t> allowed_oom_score(const ContainerRequest& request, const OciPluginConfig& plugin) {
    const int64_t score = request.spec.oom_score_adj;
    if (score < -1000 || score > 1000)
        return invalid(fmt::format("oom_score_adj: expected -1000 to 1000, found {}", score));
    if (score < plugin.docker.oom_score_adj && !plugin.docker.allow_privileged)
        return make_error(Code::PermissionDenied,
                          "oom_score_adj: expected at least {}, found {}; a lower score needs "
                          "allow_privileged in the agent's oci plugin",
                          plugin.docker.oom_score_adj, score);
    return score;
}

}  // namespace

const sdk::Schema<OciDriver::Record>& OciDriver::Record::schema() {
    static const auto schema = sdk::Schema<Record>()
                                   .required("task_id", &Record::task_id)
                                   .required("task_dir", &Record::task_dir)
                                   .optional("created_unix_ns", &Record::created_unix_ns)
                                   .optional("prepared", &Record::prepared)
                                   .optional("image_id", &Record::image_id)
                                   .optional("stop_signal", &Record::stop_signal)
                                   .optional("address", &Record::address)
                                   .optional("ports", &Record::ports)
                                   .optional("own_cpuset", &Record::own_cpuset);
    return schema;
}

Result<OciDriver::Record> OciDriver::Record::read(const std::string& dir) {
    DROVER_TRY(const std::string bytes, read_file(dir + kRecordFile, 1 << 20));
    return schema().decode(bytes);
}

Status OciDriver::Record::write(const std::string& dir) const {
    const std::string path = dir + kRecordFile, fresh = path + ".new";
    DROVER_CHECK(write_file(fresh, schema().encode(*this)));
    if (::rename(fresh.c_str(), path.c_str()) != 0) return Error::from_errno("rename to " + path);
    return {};
}

std::optional<sdk::DriverNetwork> OciDriver::Record::network() const {
    if (address.empty()) return std::nullopt;
    return sdk::DriverNetwork{.port_map = ports, .address = address};
}

std::shared_ptr<OciDriver::Start> OciDriver::find_start(const std::string& task_id) const {
    std::lock_guard lock(mutex_);
    const auto found = starts_.find(task_id);
    return found == starts_.end() ? nullptr : found->second;
}

Status OciDriver::await_launch_slot(const std::string& task_id) {
    std::unique_lock lock(mutex_);
    Start& start = *starts_.at(task_id);
    const auto has_free_slot = [&] {
        const auto holds_slot = [now = mono_now()](const auto& other) {
            return other.second->slot_until_ns > now;
        };
        return static_cast<size_t>(std::ranges::count_if(starts_, holds_slot)) < slots_;
    };
    while (!start.stop.stop_requested() &&
           !slot_freed_.wait_for(lock, start.stop.get_token(), std::chrono::seconds(1), has_free_slot)) {
    }
    if (start.stop.stop_requested())
        return make_error(Code::Cancelled, "cancelled, because the task is stopping");
    start.slot_until_ns = mono_now() + kLaunchSlotNs;
    return {};
}

images::Request OciDriver::image_request(const sdk::TaskConfig& task) {
    images::Request request;
    request.holder = task.id;
    request.report = [this, &task](const std::string& message, const StringMap& annotations) {
        context().emit_event({task.id, task.alloc_id, task.name, 0, message, annotations});
    };
    request.count_pull = [this](bool succeeded) { count_pull(succeeded); };
    return request;
}

Status OciDriver::prefetch_task(const sdk::TaskConfig& task) {
    DROVER_TRY(const auto wanted, decode_task_config(task.msgpack_driver_config));
    if (!wanted.load.empty()) return {};  // the archive arrives with the new allocation
    DROVER_CHECK(check_data_root());
    const auto image = store().acquire(image_request(task), to_image_request(wanted), image_settings());
    request_collection();
    return image ? Status() : Status(image.error());
}

Result<images::Image> OciDriver::acquire_image(const sdk::TaskConfig& task, const DockerTaskConfig& wanted) {
    images::Request request = image_request(task);
    request.holder_dir = bundle_dir(task.id);
    request.cancelled = [stop = sdk::current_call().stop] { return stop.stop_requested(); };
    UniqueFd archive;
    if (!wanted.load.empty()) {
        DROVER_TRY(const auto file, find_archive(task, wanted.load));
        DROVER_TRY(archive, file.open(O_RDONLY).context("load"));
        request.archive_fd = archive.get();
    }
    return store().acquire(request, to_image_request(wanted), image_settings());
}

Result<sdk::StartedTask> OciDriver::start_task(const sdk::TaskConfig& task) {
    const auto start = std::make_shared<Start>();
    if (std::lock_guard lock(mutex_); !starts_.emplace(task.id, start).second)
        return make_error(Code::AlreadyExists, "task {} already exists", task.id);
    const std::stop_callback on_stop(sdk::current_call().stop, [&] { start->stop.request_stop(); });
    const sdk::ScopedCall call({start->stop.get_token(), sdk::current_call().deadline_ns});
    auto started = ProcessDriver::start_task(task);
    if (started) {
        const std::string dir = bundle_dir(task.id);
        // The container has its own mounts now, and each one on the host slows later starts down. After a
        // failure here, cleanup() tries again.
        unmount_exposed_root(dir);
        for (const auto& mount : {dir + kMappedDir, dir + kPinsDir, writable_dir(dir) + kRootDir})
            static_cast<void>(sdk::unmount_memory_dir(mount));
        started->network = Record::read(dir).value_or(Record()).network();
    } else if (started.error().system_errno() == ENOSPC) {
        started = Error(started.error()).with_retry(Retry::Yes);
    }
    std::lock_guard lock(mutex_);
    slot_freed_.notify_one();
    starts_.erase(task.id);
    return started;
}

Status OciDriver::check_start(const sdk::TaskConfig& task) {
    const OciPluginConfig plugin = config();
    DROVER_TRY(const auto request, container_request(task, plugin.docker, cores_));
    DROVER_CHECK(allowed_oom_score(request, plugin));
    Bundle bundle;
    DROVER_CHECK(set_isolation(request, bundle));
    DROVER_CHECK(find_runtime(plugin.runtime));
    return {};
}

Result<sdk::ProcessSpec> OciDriver::prepare(const sdk::TaskConfig& task) {
    const OciPluginConfig plugin = config();
    const std::string dir = bundle_dir(task.id), group = task_cgroup(task.id);
    if (group.empty()) return make_error(Code::FailedPrecondition, "oci requires cgroups");
    DROVER_TRY(const std::string runtime, find_runtime(plugin.runtime));
    DROVER_TRY(const auto request, container_request(task, plugin.docker, cores_));
    const cgroup::Limits limits = container_limits(request);
    sdk::ProcessSpec spec = launch_spec(runtime, dir, task, group, limits);
    DROVER_TRY(const int64_t score, allowed_oom_score(request, plugin));
    if (score != 0 || task.resources.linux_resources.oom_score_adj != 0)
        spec.oom_score_adj = static_cast<int>(score);
    if (task.isolation == Isolation::Restricted) DROVER_CHECK(launch_in_user_namespace(task, dir, spec));
    DROVER_TRY(const std::string shim, shim_path());
    if (must_deny_setuid(task)) deny_newer_calls(shim, spec);

    // If the plugin dies during a start, the agent repeats it. The container may be running by now.
    if (const auto earlier = Record::read(dir); earlier && earlier->prepared) return spec;
    if (path_exists(dir)) DROVER_CHECK(cleanup(task.id));
    // If a Nomad agent dies during a start, it forgets that attempt, which still holds the task's ports.
    for (const Record& lost : unclaimed_tasks(fmt::format("{}/{}/", task.alloc_id, task.name)))
        DROVER_CHECK(destroy_task(lost.task_id, sdk::Force::Yes));

    // Report as many of the job's mistakes as possible before the pull.
    Bundle bundle;
    bundle.cgroup = container_cgroup(group);
    bundle.visible_limits = container_cgroup_limits(limits);
    DROVER_CHECK(set_isolation(request, bundle));
    DROVER_TRY(const auto edits, task_cdi_edits(request.task));
    DROVER_CHECK(check_data_root());

    Record record;
    record.task_id = task.id;
    record.task_dir = task.task_dir();
    record.created_unix_ns = unix_now();
    DROVER_CHECK(make_dirs(dir, 0700));
    DROVER_CHECK(record_runtime(runtime, dir));
    DROVER_CHECK(record.write(dir));
    DROVER_TRY(const auto image, acquire_image(task, request.config));
    DROVER_CHECK(await_launch_slot(task.id));
    DROVER_CHECK(build_bundle(task, image, edits, std::move(bundle), record));
    record.prepared = true;
    DROVER_CHECK(record.write(dir));
    return spec;
}

Status OciDriver::build_bundle(const sdk::TaskConfig& task, const images::Image& image,
                               const cdi::Edits& edits, Bundle bundle, Record& record) {
    const OciPluginConfig plugin = config();
    const std::string dir = bundle_dir(task.id);
    const bool any_host_path = plugin_config_for(task, plugin.docker).volumes_enabled();
    // Other tasks may have changed the mount sources during the pull, so check them again and pin them. With
    // volumes enabled, a job may mount any host path anyway.
    PinnedFiles pins(dir + kPinsDir);
    DROVER_TRY(const auto request,
               container_request(task, plugin.docker, cores_, any_host_path ? nullptr : &pins));
    record.image_id = image.id;
    record.stop_signal = image.config.stop_signal;
    if (!record.stop_signal.empty())
        DROVER_CHECK(sdk::parse_signal(record.stop_signal).context("the image's stop signal"));
    record.ports = container_ports(task, request.config);
    record.own_cpuset = !request.config.cpuset_cpus.empty();

    DROVER_TRY(const std::string files, make_layer_dir(task));
    const bool restricted = task.isolation == Isolation::Restricted;
    const IdMap ids = restricted ? id_map_of(task) : IdMap();
    std::optional<IdMapper> mapper;
    images::Image layers = image;
    if (restricted) {
        bundle.id_map = ids;
        DROVER_TRY(mapper, IdMapper::create(ids, dir + kMappedDir));
        DROVER_TRY(layers, map_layers(image, images_dir(), *mapper));
    }
    const Owner root_user{ids.first, ids.first};
    DROVER_TRY(const std::string root, images::mount_root(layers, files, root_user));
    DROVER_TRY(bundle.root, real_path(root));  // runc refuses symlinks in it
    DROVER_CHECK(prepare_image_root(bundle.root, root_user));
    DROVER_CHECK(set_process(request, image.config, bundle));
    DROVER_TRY(record.address, set_network(request, plugin, dir, bundle));
    CopyBudget budget(image.layers);
    const VolumeStore volumes{state_dir() + "/.volumes",
                              [stop = sdk::current_call().stop] { return stop.stop_requested(); }, &budget};
    DROVER_CHECK(set_mounts(request, image.config, dir, volumes, pins, bundle));
    if (needs_user_to_enter(task, bundle)) {
        DROVER_TRY(const std::string shim, shim_path());
        DROVER_CHECK(enter_work_dir_as_user(shim, dir, CommandLookup::PathFirst, bundle));
    }
    if (mapper) {
        DROVER_TRY(auto unmapped, map_mounts(ids, files, *mapper, bundle));
        std::erase_if(unmapped, [&](const auto& path) {
            return std::ranges::count(task.mounts, path, &sdk::Mount::task_path) == 0;
        });
        if (!unmapped.empty() && ids.own_uids.empty())
            context().emit_event(
                {task.id,
                 task.alloc_id,
                 task.name,
                 0,
                 fmt::format("The file system at {} cannot map IDs, so the task has only the permissions of "
                             "\"others\" there. An operator can map its user in the namespace's runs block",
                             join(unmapped, ", ")),
                 {}});
    }
    DROVER_CHECK(apply_cdi_edits(edits, HostView(), bundle));
    open_given_devices(task, bundle);
    if (!ensure_apparmor_profile()) bundle.apparmor_profile.clear();
    if (restricted) return write_userns_config(task, ids, dir, bundle);
    DROVER_TRY(const std::string secret, memory_file(task, "config.json"));
    return write_config(dir, secret, bundle);
}

Error OciDriver::explain(Error error, const std::string& task_id) {
    ++failed_launches_;
    return explain_launch(std::move(error), bundle_dir(task_id));
}

Status OciDriver::cleanup(const std::string& task_id) {
    const std::string dir = bundle_dir(task_id);
    if (!path_exists(dir)) return {};
    DROVER_CHECK(delete_container(config().runtime, dir, task_id, task_cgroup(task_id)));
    DROVER_CHECK(net::remove_task_network(dir));
    DROVER_CHECK(remove_userns_run_dir(dir));
    for (const char* mount : {kMappedDir, kPinsDir}) DROVER_CHECK(sdk::unmount_memory_dir(dir + mount));
    DROVER_CHECK(images::unmount_root(writable_dir(dir)));
    store().release(task_id);
    request_collection();
    return remove_bundle(dir);
}

}  // namespace drover::drivers::oci
