// SPDX-License-Identifier: Apache-2.0
#include "drivers/qemu/qemu_driver.h"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/isolation_rules.h"
#include "base/log.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cgroup/controllers.h"
#include "drivers/common/command_path.h"
#include "drivers/common/isolation.h"
#include "drivers/common/limits.h"
#include "drivers/common/run_dir.h"
#include "drivers/common/users.h"
#include "drivers/qemu/guest_exec.h"
#include "drivers/qemu/qemu_command.h"
#include "drivers/qemu/qemu_image.h"
#include "drivers/qemu/qemu_kvm.h"
#include "drivers/qemu/qmp.h"
#include "drover/signals.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

constexpr char kRunDir[] = "drover-qemu";
constexpr char kDynamicUser[] = "nomad-";  // followed by the ID
constexpr char kDefaultEmulator[] = "qemu-system-x86_64";
constexpr int64_t kVersionNs = 20 * kSecond;
constexpr int64_t kMonitorNs = 3 * kSecond;  // a monitor answers at once or is stuck
constexpr int64_t kAskKvmAgainNs = 10 * kMinute;  // after a "no": the operator may have changed that

// "QEMU emulator version 7.2.22 (Debian ...)" -> "7.2.22"
std::string parse_version(const std::string& output) {
    constexpr std::string_view kBefore = "version ";
    size_t at = output.find(kBefore);
    if (at == std::string::npos) return "";
    at += kBefore.size();
    return output.substr(at, output.find_first_of(" (\n", at) - at);
}

Result<QmpClient> monitor(const std::string& dir) {
    return QmpClient::connect(dir, kQmpSocket, QmpClient::Kind::Monitor, mono_now() + kMonitorNs);
}

Result<json> ask_monitor(QmpClient& client, const char* command) {
    return client.call(command, {}, mono_now() + kMonitorNs);
}

// The threads of the guest's virtual CPUs, as text.
std::vector<std::string> cpu_threads(QmpClient& client) {
    std::vector<std::string> out;
    auto cpus = ask_monitor(client, "query-cpus-fast");
    if (!cpus || !cpus->is_array()) return out;
    for (const json& cpu : *cpus)
        if (cpu.is_object() && cpu.value("thread-id", json()).is_number_unsigned())
            out.push_back(std::to_string(cpu["thread-id"].get<uint64_t>()));
    return out;
}

// Returns the task's dynamic user, and gives it the disk image unless that is outside the allocation.
Result<sdk::ProcessUser> isolated_user(const sdk::TaskConfig& task, const QemuTaskConfig& config) {
    if (!task.user.starts_with(kDynamicUser))
        return Error(Code::PermissionDenied,
                     isolation_refusal(fmt::format("user = {:?}", task.user), task.isolation,
                                       "remove it; the emulator gets a user of its own"));
    DROVER_TRY(auto user, task_user(task));
    if (struct stat kvm{}; config.accelerator == "kvm" && ::stat("/dev/kvm", &kvm) == 0 && kvm.st_gid != 0)
        user.groups.push_back(kvm.st_gid);
    const auto disk = find_guest_file("image_path", config.image_path, task.task_dir(), {task.alloc_dir});
    if (disk && !disk->files.empty()) DROVER_CHECK(disk->files[0].set_owner({user.uid, user.gid}));
    return user;
}

}  // namespace

sdk::Capabilities QemuDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = sdk::FsIsolation::None,
            .network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group},
            .must_create_network = false,
            .accepts_mounts = false,
            .disable_log_collection = false,
            .dynamic_workload_users = false,
            .isolation = ::geteuid() == 0 ? Isolation::Restricted : Isolation::Privileged};
}

Status QemuDriver::set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) {
    DROVER_TRY(QemuPluginConfig config, qemu_plugin_schema().decode(msgpack));
    for (const std::string& path : config.image_paths)
        if (path.empty() || path[0] != '/')
            return make_error(Code::InvalidArgument, "image_paths: expected absolute paths, found \"{}\"",
                              path);
    configure(config.state_dir, agent);
    std::lock_guard lock(mutex_);
    config_ = std::move(config);
    return {};
}

QemuPluginConfig QemuDriver::config() const {
    std::lock_guard lock(mutex_);
    return config_;
}

sdk::Fingerprint QemuDriver::fingerprint() {
    auto undetected = [](std::string why) {
        return sdk::Fingerprint{
            .attributes = {}, .health = sdk::Health::Undetected, .description = std::move(why), .error = ""};
    };
    QemuPluginConfig plugin = config();
    auto path =
        find_emulator(plugin.emulators_allowlist.empty() ? kDefaultEmulator : plugin.emulators_allowlist[0],
                      plugin, search_path());
    if (!path) return undetected(path.error().message());
    struct stat info {};
    if (::stat(path->c_str(), &info) != 0) return undetected(*path + ": " + std::strerror(errno));
    // With no cgroups at all, guests run without limits.
    if (const auto usable = cgroup::require_resource_controllers(); !usable && !task_cgroup("").empty())
        return cannot_start_tasks(usable.error().message());
    const std::string identity = fmt::format("{} {} {}", *path, info.st_ino, info.st_mtime);
    std::lock_guard lock(trial_mutex_);
    if (tried_ != identity) {
        tried_.clear();
        auto answer = run_command({*path, "--version"}, {.timeout_ns = kVersionNs});
        version_ = answer ? parse_version(answer->output) : "";
        if (version_.empty())
            return undetected(
                fmt::format("{} --version: {}", *path,
                            answer ? std::string(trim(answer->both())) : answer.error().message()));
        // It may lack its firmware, or be refused what it asks of the kernel.
        if (Status boots =
                ends_with(*path, "x86_64") ? check_accelerator(*path, "tcg", std::nullopt) : Status();
            !boots)
            return undetected(boots.error().message());
        tried_ = identity;
    }
    return {.attributes = {{"driver.qemu", {true, ""}}, {"driver.qemu.version", {version_, ""}}},
            .health = sdk::Health::Healthy,
            .description = "Healthy",
            .error = ""};
}

std::string QemuDriver::socket_dir(const std::string& task_id) const {
    return run_dir_path(kRunDir, state_dir() + "\n" + task_id);
}

std::string QemuDriver::task_dir(const std::string& task_id) const {
    return join_path(state_dir(), sdk::task_dir_name(task_id));
}

std::string QemuDriver::pin_dir(const std::string& task_id) const {
    return join_path(state_dir(), ".qemu/" + sdk::task_dir_name(task_id));
}

std::string QemuDriver::record_path(const std::string& task_id) const {
    return join_path(task_dir(task_id), "vm");
}

Result<QemuRecord> QemuDriver::record(const std::string& task_id) const {
    auto bytes = read_file(record_path(task_id), 1 << 16);
    if (!bytes) return sdk::task_not_found(task_id);
    return qemu_record_schema().decode(*bytes);
}

std::string QemuDriver::usable_accelerator(const sdk::TaskConfig& task, const std::string& emulator,
                                           const std::optional<sdk::ProcessUser>& user) {
    std::string why;
    {
        std::lock_guard lock(kvm_mutex_);
        KvmAnswer& answer = kvm_[{emulator, is_isolated(task) ? kDynamicUser : task.user}];
        if (mono_now() >= answer.ask_again_ns) {
            Status works = check_accelerator(emulator, "kvm", user);
            answer = {.why_not = works ? "" : works.error().message(),
                      .ask_again_ns = works ? INT64_MAX : mono_now() + kAskKvmAgainNs};
            log::info(
                name(), "checked kvm",
                {{"emulator", emulator}, {"user", task.user}, {"result", works ? "usable" : answer.why_not}});
        }
        why = answer.why_not;
    }
    if (why.empty()) return "kvm";
    context().emit_event({.task_id = task.id,
                          .alloc_id = task.alloc_id,
                          .task_name = task.name,
                          .timestamp_unix_ns = unix_now(),
                          .message = "kvm cannot be used, running under tcg (slower): " + why,
                          .annotations = {}});
    return "tcg";
}

Status QemuDriver::check_start(const sdk::TaskConfig& task) {
    DROVER_TRY(const auto wanted, qemu_task_schema().decode(task.msgpack_driver_config));
    // A missing emulator comes last, because it says nothing about another machine.
    const auto emulator = find_emulator(wanted.emulator, config(), search_path());
    if (emulator || emulator.error().code() == Code::NotFound)
        DROVER_CHECK(qemu_arguments(task, wanted, config(), "/run"));
    return emulator ? Status() : Status(emulator.error());
}

Result<sdk::ProcessSpec> QemuDriver::prepare(const sdk::TaskConfig& task) {
    DROVER_TRY(QemuTaskConfig task_config, qemu_task_schema().decode(task.msgpack_driver_config));
    const QemuPluginConfig plugin = config();
    DROVER_TRY(std::string emulator, find_emulator(task_config.emulator, plugin, search_path()));
    const std::string sockets = socket_dir(task.id);
    sdk::ProcessSpec spec;
    if (is_isolated(task)) {
        DROVER_TRY(spec.user, isolated_user(task, task_config));
    } else if (!task.user.empty()) {
        DROVER_TRY(spec.user, task_user(task));
    }
    if (task_config.accelerator == "kvm") {
        // Everything the job may have wrong is said before the check of kvm, which may take its time.
        DROVER_CHECK(qemu_arguments(task, task_config, plugin, sockets));
        task_config.accelerator = usable_accelerator(task, emulator, spec.user);
    }
    // Another user cannot enter the state directory, and opens files with that user's own permissions.
    const bool as_root = !spec.user || spec.user->uid == 0;
    PinnedFiles pins(pin_dir(task.id));
    DROVER_TRY(spec.args, qemu_arguments(task, task_config, plugin, sockets, as_root ? &pins : nullptr));
    DROVER_CHECK(pins.mount());
    spec.task_id = task.id;
    spec.command = emulator;
    spec.no_new_privs = is_isolated(task);
    if (task.network_isolation && task.network_isolation->mode == sdk::NetworkMode::Group)
        spec.network_namespace = task.network_isolation->path;
    spec.work_dir = task.task_dir();
    spec.env = qemu_environment(task, plugin);
    spec.stdout_path = task.stdout_path;
    spec.stderr_path = task.stderr_path;
    spec.cgroup = task_cgroup(task.id);
    if (!spec.cgroup.empty()) {
        sdk::Resources resources = task.resources;
        resources.memory_mb += qemu_overhead_mb(resources.memory_mb);
        spec.limits = resource_limits(resources);
        spec.limits.memory_soft_bytes.reset();  // a guest does not give back what it once had
        if (is_isolated(task) && cgroup::require_controllers({"pids"}))
            spec.limits.pids_max = kIsolatedPidsLimit;
    }
    DROVER_CHECK(make_dirs(task_dir(task.id), 0700));
    DROVER_CHECK(make_run_dir(sockets, 0700, task_dir(task.id)));
    if (spec.user && ::chown(sockets.c_str(), spec.user->uid, spec.user->gid) != 0)
        return Error::from_errno("chown " + sockets);
    const QemuRecord record{.graceful_shutdown = task_config.graceful_shutdown,
                            .guest_agent = task_config.guest_agent};
    DROVER_CHECK(write_file_durable(record_path(task.id), qemu_record_schema().encode(record)));
    return spec;
}

Status QemuDriver::cleanup(const std::string& task_id) {
    {
        std::lock_guard lock(mutex_);
        samples_.erase(task_id);
    }
    DROVER_CHECK(sdk::remove_memory_dir(pin_dir(task_id)));
    DROVER_CHECK(remove_run_dir(socket_dir(task_id)));
    // A start that got nowhere may have left these.
    ::unlink(record_path(task_id).c_str());
    ::rmdir(task_dir(task_id).c_str());
    return {};
}

Status QemuDriver::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    auto vm = record(task_id);
    if (!vm || !vm->graceful_shutdown) return ProcessDriver::stop_task(task_id, timeout_ns, signal);
    if (!signal.empty()) DROVER_CHECK(sdk::parse_signal(signal));
    const int64_t asked_at = mono_now();
    auto pressed = [&]() -> Status {
        DROVER_TRY(QmpClient client, monitor(socket_dir(task_id)));
        DROVER_TRY(json answer, ask_monitor(client, "system_powerdown"));
        (void)answer;
        return {};
    }();
    if (!pressed) {
        log::warn(name(), "cannot press the power button, sending a signal",
                  {{"task", task_id}, {"error", pressed.error().message()}});
        return ProcessDriver::stop_task(task_id, timeout_ns, signal);
    }
    // The patience and the kill are with the shim, so they happen even when this process dies now. The signal
    // that goes with the order means nothing to a process that runs.
    return ProcessDriver::stop_task(task_id, std::max<int64_t>(timeout_ns - (mono_now() - asked_at), 0),
                                    "SIGCONT");
}

Result<sdk::TaskStatus> QemuDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(sdk::TaskStatus status, ProcessDriver::inspect_task(task_id));
    if (status.state != sdk::TaskState::Running) return status;
    auto client = monitor(socket_dir(task_id));
    if (!client) return status;  // it has just started, or is busy: the process is what counts
    if (auto run = ask_monitor(*client, "query-status"); run && run->is_object())
        if (json text = run->value("status", json()); text.is_string()) status.attributes["vm.status"] = text;
    if (auto kvm = ask_monitor(*client, "query-kvm"); kvm && kvm->is_object())
        status.attributes["vm.accelerator"] = kvm->value("enabled", json()) == json(true) ? "kvm" : "tcg";
    if (auto threads = cpu_threads(*client); !threads.empty())
        status.attributes["vm.cpus"] = std::to_string(threads.size());
    return status;
}

Result<sdk::TaskStats> QemuDriver::task_stats(const std::string& task_id) {
    DROVER_TRY(sdk::TaskStats stats, ProcessDriver::task_stats(task_id));
    DROVER_TRY(sdk::TaskStatus status, ProcessDriver::inspect_task(task_id));
    auto client = monitor(socket_dir(task_id));
    if (!client) return stats;
    const std::string& pid = status.attributes["pid"];
    const auto tick_ns = static_cast<uint64_t>(kSecond / ::sysconf(_SC_CLK_TCK));
    for (const std::string& thread : cpu_threads(*client)) {
        auto text = read_file(fmt::format("/proc/{}/task/{}/stat", pid, thread), 4096);
        if (!text) continue;
        // After the name, which may hold anything: the fields from the third on.
        auto fields = split(trim(text->substr(text->rfind(')') + 1)), ' ');
        if (fields.size() < 13) continue;
        const CpuSample now{.user_ns = parse_uint(fields[11]).value_or(0) * tick_ns,
                            .system_ns = parse_uint(fields[12]).value_or(0) * tick_ns,
                            .at_ns = mono_now()};
        std::lock_guard lock(mutex_);
        CpuSample& before = samples_[task_id][thread];
        sdk::CpuUsage& cpu = stats.by_pid[thread].cpu;
        if (before.at_ns != 0 && now.at_ns > before.at_ns && now.user_ns >= before.user_ns) {
            const auto elapsed = static_cast<double>(now.at_ns - before.at_ns);
            cpu.user_percent = 100.0 * static_cast<double>(now.user_ns - before.user_ns) / elapsed;
            cpu.system_percent = 100.0 * static_cast<double>(now.system_ns - before.system_ns) / elapsed;
            cpu.percent = *cpu.user_percent + *cpu.system_percent;
        }
        before = now;
    }
    return stats;
}

Result<std::string> QemuDriver::exec_socket_dir(const std::string& task_id) const {
    DROVER_TRY(QemuRecord vm, record(task_id));
    if (!vm.guest_agent) {
        return make_error(Code::FailedPrecondition,
                          "exec in a virtual machine needs guest_agent = true in the task's config, and "
                          "qemu-guest-agent running in the guest");
    }
    return socket_dir(task_id);
}

Result<sdk::ExecOutput> QemuDriver::exec_task(const std::string& task_id,
                                              const std::vector<std::string>& command, int64_t timeout_ns) {
    DROVER_TRY(std::string dir, exec_socket_dir(task_id));
    const int64_t deadline = timeout_ns > 0 ? mono_now() + timeout_ns : INT64_MAX;
    return guest_exec(dir, command, deadline, [] { return false; });
}

Result<sdk::ExitResult> QemuDriver::exec_task_streaming(const std::string& task_id,
                                                        const sdk::ExecRequest& request,
                                                        sdk::ExecStream& stream) {
    DROVER_TRY(std::string dir, exec_socket_dir(task_id));
    if (request.tty)
        return make_error(Code::Unimplemented,
                          "the guest agent does not support terminals; run exec with -t=false");
    // Input cannot be passed on, but the person may go away.
    std::atomic<bool> gone{false};
    std::thread reader([&] {
        while (!std::holds_alternative<sdk::ExecCancelled>(stream.read())) {
        }
        gone = true;
    });
    auto output = guest_exec(dir, request.command, INT64_MAX, [&] { return gone.load(); });
    stream.interrupt();
    reader.join();
    if (!output) return std::move(output).error();
    DROVER_CHECK(stream.write_stdout(output->stdout_bytes));
    DROVER_CHECK(stream.write_stderr(output->stderr_bytes));
    return output->exit;
}

}  // namespace drover::drivers
