// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/container_driver.h"

#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "base/clock.h"
#include "base/disk_usage.h"
#include "base/files.h"
#include "base/hidden_paths.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cdi/registry.h"
#include "cgroup/controllers.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/cdi_edits.h"
#include "drivers/bundle/etc_files.h"
#include "drivers/bundle/root_guards.h"
#include "drivers/bundle/runtime.h"
#include "drivers/bundle/seccomp.h"
#include "drivers/bundle/shared_roots.h"
#include "drivers/bundle/task_files.h"
#include "drivers/bundle/trial.h"
#include "drivers/bundle/user_namespace.h"
#include "drivers/bundle/work_dir.h"
#include "drivers/common/command_path.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"
#include "drivers/common/mount_targets.h"
#include "drivers/common/users.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers::oci {
namespace {

constexpr char kPinnedSources[] = "image";  // in the bundle
constexpr char kSetupLayers[] = "setup";

// What every root has a place for, beside what it is made of. (The logs' place is in what is mounted at
// /alloc.)
const std::vector<std::string> kMountPoints = {"/proc",       "/dev",   "/sys",     "/run", "/alloc",
                                               "/alloc/logs", "/local", "/secrets", "/tmp"};

// The runtime would create a missing directory, which hides the mistake.
Status check_work_dir(const std::string& work_dir, const std::vector<ViewEntry>& view) {
    if (work_dir.find_first_not_of('/') == std::string::npos || !host_path(work_dir, view).empty()) return {};
    const auto prefix = work_dir.ends_with('/') ? work_dir : work_dir + "/";
    if (std::ranges::any_of(view, [&](const auto& entry) { return entry.task_path.starts_with(prefix); }))
        return {};
    return make_error(Code::NotFound, "work_dir: \"{}\" is not in the task's file system", work_dir);
}

// The runtime would create missing mount points, but not in a user namespace. Paths below the root's existing
// entries are left to it, since they belong to what is mounted there.
Status make_mount_points(const std::string& root, const Bundle& bundle) {
    DROVER_TRY(const auto dir, Directory::open(root));
    for (const BindMount& mount : bundle.mounts) {
        // trusted path: no file access
        const std::string path = std::filesystem::path(mount.destination).lexically_normal();
        if (dir.exists(path.substr(0, path.find('/', 1)))) continue;
        DROVER_CHECK(make_mount_point(
            dir, path, !mount.type.empty() || Directory::open(mount.source + "/").has_value()));
        if (mount.type != "tmpfs") continue;
        // runc gives a tmpfs the mode of an existing mount point.
        DROVER_TRY(const auto point, dir.find(path));
        DROVER_CHECK(point.set_mode(01777));
    }
    return {};
}

// Returns the mounts whose target is missing from a read-only directory of the root, where the runtime cannot
// create it.
std::vector<sdk::Mount> without_mount_points(std::vector<sdk::Mount> mounts, const HostView& host) {
    if (mounts.empty()) return mounts;
    std::erase_if(mounts, [view = view_of(host)](const sdk::Mount& mount) {
        const std::string target = host_path(mount.task_path, view);
        return target.empty() || path_exists(target);  // trusted path: existence check only
    });
    return mounts;
}

Status merge_mount_points(const std::vector<sdk::Mount>& mounts, const std::string& dir,
                          const std::vector<std::string>& hidden, HostView& host) {
    DROVER_TRY(const auto files, Directory::open(dir));
    for (const sdk::Mount& mount : mounts) {
        const bool is_directory = Directory::open(mount.host_path + "/").has_value();
        const std::string name = is_directory ? "/empty-directory" : "/empty-file";
        DROVER_CHECK(make_mount_point(files, name, is_directory));
        // trusted path: no file access
        std::string path = std::filesystem::path("/./" + mount.task_path + "/").lexically_normal();
        path.pop_back();
        DROVER_CHECK(add_mount_point({dir + name, path, is_directory}, hidden, host));
    }
    return {};
}

// Returns true if neither the task, nor a hook, nor the set-up of a user namespace changes the root.
bool has_constant_root(const Bundle& bundle) {
    return !bundle.writable_root && bundle.hooks.empty() && bundle.overlays.empty() && !bundle.id_map;
}

// Lists all that decides what the root contains. Only the tasks of one job share a root.
std::string root_layout(const sdk::TaskConfig& task, const HostView& host, const Bundle& bundle) {
    std::string text = fmt::format("{:?} {:?}\n", task.namespace_name, task.job_id);
    for (const auto& entry : host.entries)
        text += fmt::format("{:?} {}\n", entry.destination, entry.is_directory);
    for (const auto& link : host.symlinks) text += fmt::format("{:?} {:?}\n", link.destination, link.target);
    for (const auto& mount : bundle.mounts)
        text += fmt::format("{:?} {:?} {}\n", mount.destination, mount.type,
                            mount.type.empty() && Directory::open(mount.source + "/").has_value());
    return text;
}

SharedRoots roots_beside(const std::string& bundle_dir) {
    return SharedRoots(bundle_dir.substr(0, bundle_dir.rfind('/')) + "-roots");
}

Status open_root_to_all_users(const Bundle& bundle) {
    DROVER_TRY(const auto dir, Directory::open(bundle.root));
    return dir.self().set_mode(01777);
}

// Programs such as the JVM size themselves by the limits that they find there.
void show_own_cgroup(const cgroup::Limits& limits, Bundle& bundle) {
    bundle.visible_limits = container_cgroup_limits(limits);
    bundle.visible_limits.cpu_shares.reset();  // older JVMs would take a small share for a single CPU
    bundle.private_cgroups = cgroup::mounted().version == cgroup::Version::V2;
    bundle.mounts.insert(bundle.mounts.begin(),
                         {"cgroup", "/sys/fs/cgroup", {"nosuid", "noexec", "nodev", "ro"}, "cgroup"});
}

// The node's settings may be more generous than the task's isolation level.
Result<IsolationPluginConfig> settings_for(const sdk::TaskConfig& task, const IsolationTaskConfig& wanted,
                                           IsolationPluginConfig plugin) {
    if (!is_isolated(task)) return plugin;
    DROVER_CHECK(check_isolated_options(task, "exec", isolation_task_schema().encode_value(wanted)));
    plugin.default_pid_mode = plugin.default_ipc_mode = "private";
    plugin.no_new_privileges = true;
    if (plugin.seccomp_profile == "unconfined") plugin.seccomp_profile.clear();
    if (plugin.pids_limit == 0) plugin.pids_limit = kIsolatedPidsLimit;
    return plugin;
}

// The directories of the host or of the image may contain links. What tasks and volumes supply may not.
Status check_mount_targets(const sdk::TaskConfig& task, const Bundle& bundle) {
    std::vector<PlannedMount> mounts;
    mounts.reserve(bundle.overlays.size() + bundle.mounts.size());
    for (const auto& overlay : bundle.overlays) mounts.push_back({overlay.lower, overlay.destination, true});
    for (const auto& mount : bundle.mounts) {
        const bool from_job = mount.source.starts_with(task.alloc_dir + "/") ||
                              std::ranges::count(task.mounts, mount.source, &sdk::Mount::host_path) > 0;
        mounts.push_back({mount.source, mount.destination, !from_job});
    }
    DROVER_CHECK(resolve_mount_targets(bundle.root, std::move(mounts)));
    return {};
}

}  // namespace

Result<std::string> find_in_container(const std::string& command, const sdk::TaskConfig& task,
                                      const std::vector<ViewEntry>& view, const Bundle& bundle) {
    auto path = task.env.find("PATH");
    auto found =
        find_command(command, "/local", bundle.work_dir, path == task.env.end() ? kDefaultPath : path->second,
                     view, std::nullopt, task.task_dir());
    if (found || found.error().code() != Code::NotFound) return found;
    return make_error(
        Code::NotFound,
        "{}. Of the node's files, the task sees only system directories such as /usr; bring others "
        "with an artifact, a template or a volume",
        found.error().message());
}

sdk::Capabilities ContainerDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = sdk::FsIsolation::Image,
            .network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group},
            .must_create_network = false,
            .accepts_mounts = true,
            .disable_log_collection = false,
            .dynamic_workload_users = false,
            .isolation = Isolation::Restricted,
            .host_users = true};
}

sdk::HclSpec ContainerDriver::task_config_schema() const {
    sdk::HclSpec spec = command_schema();
    spec.attributes.merge(isolation_task_schema().spec().attributes);
    return spec;
}

Status ContainerDriver::set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) {
    DROVER_TRY(IsolationPluginConfig config, isolation_plugin_schema().decode(msgpack));
    for (const std::string* mode : {&config.default_pid_mode, &config.default_ipc_mode}) {
        if (*mode == "private" || *mode == "host") continue;
        return make_error(Code::InvalidArgument, "{}: expected \"private\" or \"host\", found \"{}\"",
                          mode == &config.default_pid_mode ? "default_pid_mode" : "default_ipc_mode", *mode);
    }
    DROVER_CHECK(DeniedIds::parse(config.denied_host_uids, config.denied_host_gids));
    DROVER_CHECK(parse_id_map(config.userns_host_ids));
    if (const std::string& file = config.seccomp_profile; starts_with(file, "/")) {
        DROVER_CHECK(load_seccomp_profile(file));
    } else if (!file.empty() && file != "default" && file != "unconfined") {
        return make_error(Code::InvalidArgument,
                          "seccomp_profile: expected default, unconfined or an absolute path, found \"{}\"",
                          file);
    }
    for (const auto& [source, destination] : config.chroot_env)
        if (!starts_with(source, "/") || !starts_with(destination, "/") ||
            destination.find("..") != std::string::npos)
            return make_error(Code::InvalidArgument,
                              "chroot_env: expected absolute paths, found \"{}\" = \"{}\"", source,
                              destination);
    configure(config.state_dir, agent);
    cores_ = usable_cores(agent);
    std::lock_guard lock(mutex_);
    config_ = std::move(config);
    return {};
}

IsolationPluginConfig ContainerDriver::config() const {
    std::lock_guard lock(mutex_);
    return config_;
}

Result<std::string> ContainerDriver::runtime() const {
    return find_runtime(config().runtime);
}

sdk::Fingerprint ContainerDriver::fingerprint() {
    auto undetected = [](std::string why) {
        return sdk::Fingerprint{
            .attributes = {}, .health = sdk::Health::Undetected, .description = std::move(why), .error = ""};
    };
    if (::geteuid() != 0) return undetected("requires root privileges");
    if (task_cgroup("").empty()) return undetected("requires cgroups");
    root_files().collect();
    auto path = runtime();
    if (!path) return undetected(path.error().message());
    auto host = task_root({}, {}, config());
    if (!host) return undetected(host.error().message());
    const std::vector<ViewEntry> view = view_of(*host);
    auto command = trial_command(view);
    if (!command) return undetected(command.error().message());
    // The trial container has no limits, so it would not notice this.
    if (const auto usable = cgroup::require_resource_controllers(); !usable)
        return cannot_start_tasks(usable.error().message());
    std::string identity = join(*command, " ");
    for (const std::string& file : {*path, command->empty() ? *path : host_path(command->front(), view)}) {
        const auto version = file_identity(file);
        if (!version) return undetected(version.error().message());
        identity += " " + *version;
    }
    const std::string key = "driver." + name();
    std::lock_guard lock(trial_mutex_);
    if (launch_failed_.exchange(false) && tried_ == identity && !command->empty())
        if (const auto again = try_command(*command); !again && !is_inconclusive(again.error()))
            tried_.clear();
    if (tried_ != identity) {
        tried_.clear();
        auto answer = run_command({*path, "--version"}, {.timeout_ns = kRuntimeNs});
        if (!answer || answer->exit_code != 0)
            return undetected(
                fmt::format("{} --version: {}", *path,
                            answer ? std::string(trim(answer->both())) : answer.error().message()));
        const std::string line = split(answer->output, '\n').front();
        auto output = command->empty() ? Result<std::string>("") : try_command(*command);
        if (!output) return undetected(output.error().message());
        auto told = read_trial(*output);
        if (!told) return undetected(told.error().message());
        attributes_ = std::move(*told);
        // java has another runtime to tell of.
        attributes_.insert(
            {{key, {true, ""}},
             {key + ".runtime", {*path, ""}},
             {key + ".runtime.version", {std::string(trim(line.substr(line.rfind(' ') + 1))), ""}}});
        report_unpatched_runc(name(), runc_version(answer->output), attributes_);
        tried_ = identity;
    }
    auto attributes = attributes_;
    if (!config().userns_host_ids.empty()) attributes[key + ".userns"] = {true, ""};
    return {.attributes = attributes, .health = sdk::Health::Healthy, .description = "Healthy", .error = ""};
}

Result<std::vector<std::string>> ContainerDriver::trial_command(const std::vector<ViewEntry>& view) const {
    auto found = find_command("true", "/", "/", kDefaultPath, view);
    return found ? std::vector<std::string>{*found} : std::vector<std::string>();
}

Result<std::map<std::string, sdk::Attribute>> ContainerDriver::read_trial(const std::string&) const {
    return std::map<std::string, sdk::Attribute>();
}

Result<std::string> ContainerDriver::try_command(const std::vector<std::string>& command) {
    const std::string id = trial_task_id(name(), state_dir(), context().cgroup_parent);
    const auto write_bundle = [&](const sdk::TaskConfig& task, const std::string& group_path) {
        return prepare(task, group_path, [&](const auto&, auto&) { return command; });
    };
    return run_trial(
        {id, bundle_dir(id), task_cgroup(id), command, write_bundle, [&] { return cleanup(id); }});
}

std::string ContainerDriver::bundle_dir(const std::string& task_id) const {
    return join_path(state_dir(), "." + name() + "/" + sdk::task_dir_name(task_id));
}

RootFiles ContainerDriver::root_files() const {
    return RootFiles(join_path(state_dir(), "." + name() + "-files"));
}

RootFiles ContainerDriver::root_files(const std::string& dir) const {
    const std::string files = writable_dir(dir);
    return files == dir ? root_files() : RootFiles(files.substr(0, files.rfind('/')) + "/kept");
}

Result<sdk::TaskStorage> ContainerDriver::task_storage(const std::string& task_id) {
    DROVER_TRY(const auto deleted, ProcessDriver::task_storage(task_id));
    const auto stored = tree_usage(bundle_dir(task_id));
    return sdk::TaskStorage{deleted.bytes + stored.bytes, deleted.inodes + stored.inodes};
}

Result<std::vector<std::string>> ContainerDriver::hidden_paths(const sdk::TaskConfig& task) const {
    // Only drover's agent lists its files.
    std::vector<std::string> paths = {"/etc/nomad.d", task.alloc_dir + "/.."};
    if (!context().task_state_dir.empty()) {
        DROVER_TRY(paths, read_hidden_paths(context().task_state_dir));
    }
    paths.push_back(state_dir());
    return paths;
}

Result<sdk::StartedTask> ContainerDriver::start_task(const sdk::TaskConfig& task) {
    DROVER_TRY(auto started, ProcessDriver::start_task(task));
    // The container has its own mounts now. After a failure here, cleanup() tries again.
    for (const char* mount : {kPinnedSources, kSetupLayers})
        static_cast<void>(sdk::unmount_memory_dir(join_path(bundle_dir(task.id), mount)));
    unmount_exposed_root(bundle_dir(task.id));
    return started;
}

Status ContainerDriver::check_start(const sdk::TaskConfig& task) {
    DROVER_TRY(const auto isolation, isolation_task_schema().decode(task.msgpack_driver_config));
    DROVER_TRY(const auto plugin, settings_for(task, isolation, config()));
    DROVER_TRY(HostView host, task_root(task, isolation, plugin));
    if (isolation.image_dir.empty()) DROVER_CHECK(add_task_files(task.task_dir(), {}, host));
    DROVER_TRY(Bundle bundle, task_bundle(task, isolation, plugin, host, bundle_dir(task.id)));
    DROVER_CHECK(task_limits(task, isolation, plugin, cores_));
    const std::vector<ViewEntry> view = view_of(bundle, host);
    DROVER_CHECK(check_work_dir(bundle.work_dir, view));
    DROVER_CHECK(command_line(task, view, bundle));
    DROVER_CHECK(runtime());
    return {};
}

Result<sdk::ProcessSpec> ContainerDriver::prepare(const sdk::TaskConfig& task) {
    return prepare(task, task_cgroup(task.id),
                   [&](const auto& view, Bundle& bundle) { return command_line(task, view, bundle); });
}

Result<sdk::ProcessSpec> ContainerDriver::prepare(const sdk::TaskConfig& task, const std::string& group_path,
                                                  const CommandLine& command_line) {
    DROVER_TRY(IsolationTaskConfig isolation, isolation_task_schema().decode(task.msgpack_driver_config));
    DROVER_TRY(const auto plugin, settings_for(task, isolation, config()));
    DROVER_TRY(std::string runtime_path, runtime());
    const std::string dir = bundle_dir(task.id);
    DROVER_TRY(const std::string files, make_writable_dir(dir, task));
    DROVER_CHECK(record_runtime(runtime_path, dir));
    DROVER_TRY(HostView host, task_root(task, isolation, plugin));
    DROVER_TRY(const auto hidden, hidden_paths(task));
    if (isolation.image_dir.empty()) DROVER_CHECK(add_task_files(task.task_dir(), hidden, host));
    DROVER_TRY(const auto edits, cdi::load_edits(task.cdi_devices));
    EtcFiles etc_files = generate_etc_files(task, host);
    const bool has_user_namespace = !plugin.userns_host_ids.empty() && isolation.userns_mode != "host";
    const auto new_targets = without_mount_points(task.mounts, host);
    const bool needs_mount_points = !new_targets.empty();
    // Without a user namespace, the runtime creates them in the setup layers.
    if (needs_mount_points && has_user_namespace && isolation.image_dir.empty())
        DROVER_CHECK(merge_mount_points(new_targets, dir, hidden, host));
    const bool has_layers =
        isolation.readonly_rootfs == false ||
        (!has_user_namespace && (needs_mount_points || !edits.mounts.empty() || !edits.hooks.empty()));
    const bool etc_has_layer =
        has_layers && std::ranges::count(host.entries, "/etc", &HostView::Entry::destination) > 0;
    if (isolation.image_dir.empty() && !etc_has_layer)
        DROVER_CHECK(add_to_view(std::exchange(etc_files, {}), dir, hidden, host));
    DROVER_TRY(Bundle bundle, task_bundle(task, isolation, plugin, host, files));
    DROVER_CHECK(apply_cdi_edits(edits, host, bundle));
    open_given_devices(task, bundle);
    const bool edits_root = needs_mount_points || !edits.mounts.empty() || !bundle.hooks.empty();
    const std::vector<ViewEntry> view = view_of(bundle, host);
    DROVER_CHECK(check_work_dir(bundle.work_dir, view));
    DROVER_TRY(bundle.args, command_line(view, bundle));
    if (needs_user_to_enter(task, bundle)) {
        DROVER_TRY(const std::string shim, shim_path());
        DROVER_CHECK(enter_work_dir_as_user(shim, dir, CommandLookup::TaskFirst, bundle));
    }
    bundle.masked_paths = paths_to_mask(bundle, host, hidden);

    if (group_path.empty()) return make_error(Code::FailedPrecondition, "{} requires cgroups", name());
    DROVER_TRY(const auto limits, task_limits(task, isolation, plugin, cores_));
    sdk::ProcessSpec spec = launch_spec(runtime_path, dir, task, group_path, limits);
    if (plugin.no_pivot_root) spec.args.insert(spec.args.end() - 1, "--no-pivot");
    bundle.cgroup = container_cgroup(group_path);

    if (edits_root) DROVER_CHECK(add_setup_layers(host, join_path(dir, kSetupLayers), bundle));
    DROVER_CHECK(pin_task_writable(host, join_path(dir, kPinnedSources), bundle)
                     .context(isolation.image_dir.empty() ? "task directory" : "image_dir"));
    if (bundle.id_map) {
        // Closed to others, and the agent gave it to the user's number on this machine.
        DROVER_TRY(const auto alloc, Directory::open(task.alloc_dir + "/"));
        DROVER_TRY(const auto secrets, alloc.subdir(task.name + "/secrets"));
        DROVER_CHECK(
            secrets.self().set_owner({bundle.id_map->first + bundle.uid, bundle.id_map->first + bundle.gid}));
    }
    if (!bundle.overlays.empty()) {
        DROVER_CHECK(make_layers(bundle.overlays));
        if (bundle.writable_root) DROVER_CHECK(check_layers(files));
    }
    const auto& network = task.network_isolation;
    const bool own_network = network && network->mode == sdk::NetworkMode::Group;
    if (own_network) spec.network_namespace = network->path;
    DROVER_CHECK(add_to_bundle(etc_files, dir, bundle));
    show_own_cgroup(limits, bundle);
    bundle.writable_root = isolation.readonly_rootfs != true;
    const auto build_root = [&](const std::string& root) -> Status {
        DROVER_CHECK(make_root(root, host, kMountPoints));
        return make_mount_points(root, bundle);
    };
    if (has_constant_root(bundle)) {
        DROVER_TRY(bundle.root, roots_beside(dir).acquire(root_layout(task, host, bundle), dir, build_root));
    } else {
        DROVER_CHECK(build_root(bundle.root));
    }
    if (bundle.writable_root) DROVER_CHECK(open_root_to_all_users(bundle));
    // With readonly_rootfs = false, all changes are discarded with the instance.
    if (!isolation.readonly_rootfs.has_value())
        DROVER_CHECK(root_files(dir).restore(task.id, files, task.alloc_dir));
    DROVER_CHECK(check_mount_targets(task, bundle));
    if (bundle.id_map) DROVER_CHECK(expose_root(dir, *bundle.id_map, bundle));
    DROVER_TRY(bundle.root, real_path(bundle.root));  // runc takes no symlinks in it
    DROVER_TRY(const std::string secret, memory_file(task, "config.json"));
    DROVER_CHECK(write_config(dir, secret, bundle));
    return spec;
}

Error ContainerDriver::explain(Error error, const std::string& task_id) {
    launch_failed_ = true;
    error = explain_launch(std::move(error), bundle_dir(task_id));
    std::string told = error.message();
    if (told.find("mount") == std::string::npos || !ends_with(told, "read-only file system")) return error;
    told +=
        " (a mount point must already exist inside a read-only volume, and with a user namespace also inside "
        "an image_dir; create it)";
    return Error(error.code(), told, error.retry());
}

Result<sdk::ExecProgram> ContainerDriver::exec_program(const sdk::ProcessTask& task,
                                                       const sdk::ExecRequest& request) {
    return runtime_exec(config().runtime, bundle_dir(task.id()), task, request, CommandLookup::TaskFirst);
}

Status ContainerDriver::cleanup(const std::string& task_id) {
    const std::string dir = bundle_dir(task_id);
    DROVER_CHECK(delete_container(config().runtime, dir, task_id, task_cgroup(task_id)));
    for (const char* mount : {kPinnedSources, kSetupLayers})
        DROVER_CHECK(sdk::unmount_memory_dir(join_path(dir, mount)));
    DROVER_CHECK(remove_userns_run_dir(dir));
    // A full disk must not keep the task from ending.
    if (const auto kept = root_files(dir).keep(task_id, writable_dir(dir));
        !kept && kept.error().system_errno() != ENOSPC)
        return kept;
    DROVER_CHECK(remove_bundle(dir));
    roots_beside(dir).remove_unused();
    return {};
}

}  // namespace drover::drivers::oci
