// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/driver.h"

#include <sys/utsname.h>

#include <csignal>

#include "drivers/microvm/backend.h"
#include "drivers/microvm/control.h"
#include "drivers/microvm/system.h"
#include "drover/signals.h"

namespace drover::microvm {
namespace {

constexpr char kNotEnabled[] = "not enabled: set kernel in the agent's microvm plugin block";
constexpr char kEmulationHint[] = R"(; for tests, accelerator = "tcg" emulates the CPU instead)";

// Returns the relay's exit, with the details that the relay recorded.
sdk::ExitResult task_exit(const sdk::ExitResult& relay, const std::string& dir) {
    auto recorded = result_schema().decode(load_file(dir + "/" + kResultFile).value_or(""));
    if (!recorded) return relay;
    recorded->oom_killed |= relay.oom_killed;
    return *recorded;
}

}  // namespace

sdk::Capabilities MicrovmDriver::capabilities() const {
    return {.send_signals = true,
            .exec = true,
            .fs_isolation = sdk::FsIsolation::Image,
            .network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group},
            .accepts_mounts = false,
            .prefetch_keys = sdk::image_request_keys(),
            .isolation = Isolation::Restricted};
}

std::optional<sdk::HclSpec> MicrovmDriver::config_schema() const {
    return sdk::with_image_settings(plugin_schema().spec());
}

sdk::HclSpec MicrovmDriver::task_config_schema() const {
    return sdk::with_image_request(task_schema().spec());
}

Status MicrovmDriver::set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) {
    DROVER_TRY(PluginConfig plugin, decode_plugin_config(msgpack));
    DROVER_TRY(sdk::ImageSettings images, sdk::decode_image_settings(msgpack));
    configure(plugin.state_dir, agent);
    auto store = std::make_shared<sdk::ImageStore>(state_dir(), std::move(images), context().emit_event);
    const std::lock_guard lock(settings_mutex_);
    settings_ = {std::move(plugin), sdk::core_speed_mhz(agent), std::move(store)};
    return {};
}

Result<MicrovmDriver::Settings> MicrovmDriver::settings() const {
    const std::lock_guard lock(settings_mutex_);
    if (settings_.plugin.kernel.empty()) return Error(Code::FailedPrecondition, kNotEnabled);
    return settings_;
}

Result<Machine> MicrovmDriver::find_machine(const PluginConfig& plugin) {
    Machine machine;
    machine.backend = plugin.backend;
    if (machine.backend.empty())
        machine.backend = !plugin.emulated() && find_tool(kFirecracker, "") ? kFirecracker : kQemu;
    machine.emulated = plugin.emulated();
    machine.memory_mb = kMemoryMbMin;
    machine.boot_timeout_ns = plugin.boot_timeout->count();
    DROVER_CHECK(backend_named(machine.backend).find_programs(machine));
    return machine;
}

Result<Machine> MicrovmDriver::check_host(const Settings& current) const {
    if (utsname host{}; ::uname(&host) != 0 || std::string_view(host.machine) != "x86_64")
        return Error(Code::Unimplemented, "requires an x86-64 host");
    if (::geteuid() != 0) return Error(Code::PermissionDenied, "requires root privileges");
    if (task_cgroup("").empty()) return Error(Code::FailedPrecondition, "requires cgroups");
    DROVER_CHECK(resolve_path(current.plugin.kernel).context("kernel"));
    DROVER_CHECK(find_tool("mke2fs", "e2fsprogs"));
    DROVER_CHECK(find_tool("tc", "iproute2"));
    DROVER_CHECK(current.images->check());
    if (!current.plugin.emulated() && !file_exists("/dev/kvm"))
        return make_error(Code::FailedPrecondition, "this host has no /dev/kvm{}", kEmulationHint);
    return find_machine(current.plugin);
}

std::optional<Status> MicrovmDriver::probe(const PluginConfig& plugin, const Machine& machine) {
    if (plugin.emulated()) return Status();
    const std::string key = load_file("/proc/sys/kernel/random/boot_id").value_or("") +
                            file_identity(plugin.kernel) + file_identity(machine.program) +
                            file_identity(machine.jailer);
    const auto test = [this, kernel = plugin.kernel, guest = machine]() mutable -> Status {
        DROVER_CHECK(boot_files_.prepare(own_dir() + "/kernels", kernel, guest));
        const Status booted = boot_test_guest(guest, own_dir() + "/probe");
        if (booted) return {};
        return make_error(Code::FailedPrecondition, "a test guest does not run with KVM: {}{}",
                          booted.error().message(), kEmulationHint);
    };
    return probe_.result(key, own_dir() + "/probe-passed", test, context().fingerprint_changed);
}

sdk::Fingerprint MicrovmDriver::fingerprint() {
    const auto current = settings();
    if (!current) return {{}, sdk::Health::Undetected, current.error().message(), ""};
    const auto machine = check_host(*current);
    if (!machine) return {{}, sdk::Health::Unhealthy, machine.error().message(), ""};
    current->images->collect();
    const auto tested = probe(current->plugin, *machine);
    if (!tested) return {{}, sdk::Health::Unhealthy, "booting a test guest, to see whether KVM works", ""};
    if (!*tested) return {{}, sdk::Health::Unhealthy, tested->error().message(), ""};
    return {{{"driver.microvm", {true, ""}},
             {"driver.microvm.backend", {machine->backend, ""}},
             {"driver.microvm.accelerator", {current->plugin.accelerator, ""}}},
            sdk::Health::Healthy,
            "Healthy",
            ""};
}

Status MicrovmDriver::prefetch_task(const sdk::TaskConfig& task) {
    DROVER_TRY(const Settings current, settings());
    DROVER_TRY(const auto request, sdk::decode_image_request(task.msgpack_driver_config));
    if (request.image.empty() || !request.load.empty()) return {};
    DROVER_CHECK(current.images->acquire(task, request, ""));
    return {};
}

Status MicrovmDriver::wait_task(const std::string& task_id, sdk::ExitCallback done) {
    return ProcessDriver::wait_task(
        task_id, [dir = vm_dir(task_id), done = std::move(done)](const sdk::ExitResult& relay) {
            done(task_exit(relay, dir));
        });
}

Status MicrovmDriver::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    const std::string chosen = signal.empty() ? read_record(task_id).stop_signal : signal;
    return ProcessDriver::stop_task(task_id, timeout_ns, chosen.empty() ? "SIGTERM" : chosen);
}

Result<sdk::TaskStatus> MicrovmDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(sdk::TaskStatus status, ProcessDriver::inspect_task(task_id));
    if (status.state == sdk::TaskState::Exited) status.exit = task_exit(status.exit, vm_dir(task_id));
    if (auto id = read_record(task_id).image_id; !id.empty()) status.attributes["image_id"] = std::move(id);
    return status;
}

Result<uint64_t> MicrovmDriver::task_disk_usage(const std::string& task_id) {
    struct stat disk {};
    if (::stat(read_record(task_id).scratch_disk.c_str(), &disk) != 0) return sdk::task_not_found(task_id);
    return static_cast<uint64_t>(disk.st_blocks) * 512;
}

Result<UniqueFd> MicrovmDriver::connect_to_relay(const std::string& task_id) {
    const int64_t deadline_ns = monotonic_ns() + 30 * kSecondNs;
    for (;;) {
        DROVER_TRY(const sdk::TaskStatus status, ProcessDriver::inspect_task(task_id));
        if (status.state != sdk::TaskState::Running)
            return make_error(Code::FailedPrecondition, "task {} is not running", task_id);
        auto socket = connect_to(vm_dir(task_id), kControlSocket);
        if (socket || monotonic_ns() > deadline_ns) return socket;
        DROVER_CHECK(sdk::current_call().sleep(kSecondNs / 50));  // the relay is starting or exiting
    }
}

Status MicrovmDriver::signal_task(const std::string& task_id, const std::string& signal) {
    constexpr std::string_view kAllProcesses = "all:";
    const bool to_all = signal.starts_with(kAllProcesses);
    DROVER_TRY(const int number, sdk::parse_signal(signal.substr(to_all ? kAllProcesses.size() : 0)));
    // This must also work if the guest hangs.
    if (number == SIGKILL) return ProcessDriver::signal_task(task_id, "SIGKILL");
    DROVER_TRY(const UniqueFd relay, connect_to_relay(task_id));
    return send_signal(relay, {number, to_all});
}

Result<sdk::ExecOutput> MicrovmDriver::exec_task(const std::string& task_id,
                                                 const std::vector<std::string>& command,
                                                 int64_t timeout_ns) {
    DROVER_TRY(const UniqueFd relay, connect_to_relay(task_id));
    return exec_captured(relay, command, timeout_ns);
}

Result<sdk::ExitResult> MicrovmDriver::exec_task_streaming(const std::string& task_id,
                                                           const sdk::ExecRequest& request,
                                                           sdk::ExecStream& stream) {
    DROVER_TRY(const UniqueFd relay, connect_to_relay(task_id));
    return exec_streaming(relay, request, stream);
}

}  // namespace drover::microvm
