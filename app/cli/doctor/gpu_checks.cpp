// SPDX-License-Identifier: Apache-2.0
#include "cli/doctor/gpu_checks.h"

#include <sys/utsname.h>

#include <filesystem>

#include "agent/devices/device_manager.h"
#include "base/json.h"
#include "base/subprocess.h"
#include "base/version.h"
#include "cli/doctor/deferred_signals.h"
#include "cli/doctor/trial_task.h"
#include "cli/output/show.h"

namespace drover::cli::doctor {
namespace {

namespace fs = std::filesystem;

constexpr const char* kTrialImage = "drover-doctor:trial";
constexpr int64_t kGpuTrialMemoryMb = 1024;

// Copies drover-probe into `dir`, with the loader and libraries that it and a vendor's library need.
Status copy_gpu_probe(const fs::path& dir) {
    std::error_code error;
    const auto probe =
        fs::read_symlink("/proc/self/exe", error).parent_path().parent_path() / "libexec/drover/drover-probe";
    const std::vector<std::string> as_ldd{"LD_TRACE_LOADED_OBJECTS=1",
                                          "LD_PRELOAD=libdl.so.2 libpthread.so.0 librt.so.1 libstdc++.so.6"};
    DROVER_TRY(const auto listed, run_command({probe}, {.timeout_ns = kMinute, .environment = &as_ldd}));
    std::vector<fs::path> files{probe};
    for (const auto& line : split(listed.output, '\n'))  // "NAME => PATH (ADDRESS)"
        if (const size_t path = line.find('/'); path != std::string::npos)
            files.emplace_back(line.substr(path, line.rfind(" (") - path));
    for (const auto& file : files) {
        const std::string name = file.filename();
        if (!fs::copy_file(file, dir / (name.starts_with("ld-") ? "ld.so" : name), error))
            return Error::from_errno("copy " + file.string(), error.value());
    }
    return {};
}

// Writes image.tar, an image without files, so that the trial needs no registry.
Status write_empty_image(const std::string& dir) {
    constexpr const char* kEmptyLayer =
        "sha256:5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef";
    utsname system{};
    ::uname(&system);
    const char* architecture = std::string_view(system.machine) == "aarch64" ? "arm64" : "amd64";
    DROVER_CHECK(write_file(dir + "/layer.tar", std::string(1024, '\0')));
    DROVER_CHECK(write_file(dir + "/config.json",
                            dump_json({{"os", "linux"},
                                       {"architecture", architecture},
                                       {"config", {{"User", "65534"}}},
                                       {"rootfs", {{"type", "layers"}, {"diff_ids", {kEmptyLayer}}}}})));
    const nlohmann::json image{
        {"Config", "config.json"}, {"RepoTags", {kTrialImage}}, {"Layers", {"layer.tar"}}};
    DROVER_CHECK(write_file(dir + "/manifest.json", "[" + dump_json(image) + "]"));
    DROVER_TRY(const auto packed, run_command({"/bin/tar", "-C", dir, "-cf", dir + "/image.tar", "layer.tar",
                                               "config.json", "manifest.json"},
                                              {.timeout_ns = kMinute}));
    return packed.exit_code == 0 ? Status() : Error(Code::Unknown, packed.both());
}

Trial gpu_trial(const std::string& vendor, const sdk::DeviceReservation& reserved, bool in_image) {
    // An image brings its own ROCm.
    const char* library = vendor == "nvidia" ? "cuda" : vendor == "amd" && !in_image ? "rocm" : "none";
    nlohmann::json config{{"command", "/local/ld.so"},
                          {"args", {"--library-path", "/local", "/local/drover-probe", "gpu", library}}};
    for (const auto& device : reserved.devices) config["args"].push_back(device.task_path);
    if (in_image) config.update({{"image", kTrialImage}, {"load", "image.tar"}, {"network_mode", "none"}});
    return {dump_json(config), kGpuTrialMemoryMb, [=](agent::TaskContext& task) -> Status {
                const auto local = task.config.task_dir() + "/local";
                task.add_devices(reserved);
                DROVER_CHECK(copy_gpu_probe(local));
                return in_image ? write_empty_image(local) : Status();
            }};
}

// Returns the GPUs that the variables of running tasks name.
std::set<std::string> gpus_of_tasks() {
    std::set<std::string> ids;
    for (const auto& pid : list_dir("/proc").value_or(std::vector<std::string>())) {
        if (!parse_uint(pid)) continue;
        for (const auto& variable : split(read_file("/proc/" + pid + "/environ").value_or(""), '\0'))
            if (const auto name = variable.substr(0, variable.find('='));
                name.ends_with("_VISIBLE_DEVICES") || name.starts_with("DROVER_DEVICES_"))
                for (auto& id : split(variable.substr(variable.find('=') + 1), ','))
                    ids.insert(std::move(id));
    }
    return ids;
}

// Also true if a task has the device's parent, or one of its parts.
bool is_in_use(const model::DeviceList& listed, const model::DeviceIdentity& device) {
    const auto ids = gpus_of_tasks();
    return ids.contains(device.id) || std::ranges::any_of(listed.excluded_by(device), [&](size_t at) {
               return ids.contains(listed.all()[at].id);
           });
}

bool works_alone(const model::NodeDeviceResource& group, const model::NodeDevice& device) {
    return group.valid_sets().connected() ||
           std::ranges::any_of(group.valid_sets().listed(), [&](const auto& set) {
               return set.values_size() == 1 && set.values(0) == device.id();
           });
}

std::string gpu_advice(const model::NodeDeviceResource& group) {
    if (group.vendor() != "nvidia" && group.vendor() != "amd")
        return fmt::format("Run `drover plugin check` on plugin {}, or send this report to its authors.",
                           group.plugin());
    return fmt::format("See docs/reference/devices/{}.md, or attach this report to a bug.", group.vendor());
}

struct GpuTrials {
    const Host& host;
    agent::PluginHost& plugins;
    const agent::PluginHostOptions& options;
    Report& report;
    const agent::DeviceManager devices{[this] { return plugins.devices(); }};

    Result<std::string> run(const model::NodeDeviceResource& group, const std::string& id,
                            const std::string& driver_name) const {
        model::AllocatedDeviceResource given;
        given.set_vendor(group.vendor());
        given.set_type(group.type());
        given.set_name(group.name());
        given.add_device_ids(id);
        given.set_plugin(group.plugin());
        DROVER_TRY(const auto reserved, devices.reserve(given).context("reserve it"));
        DROVER_TRY(const auto driver, plugins.driver(driver_name));
        return run_trial_task(host, *driver, options.state_dir, options.cgroup_parent,
                              gpu_trial(group.vendor(), reserved, driver_name == "oci"));
    }

    void check(const model::Node& node, const model::NodeDeviceResource& group,
               const model::NodeDevice& gpu) const {
        const auto& address = gpu.locality().pci_bus_id();
        const auto name =
            fmt::format("{} ({}{}{})", gpu.id(), group.name(), address.empty() ? "" : ", ", address);
        if (!gpu.healthy()) return report.note("gpus", name + " was not tested, because it is unhealthy");
        if (is_in_use(model::DeviceList(node), model::identity_of(group, gpu)))
            return report.note("gpus", name + " was not tested, because a task has it");
        if (group.has_valid_sets() && !works_alone(group, gpu))
            return report.note("gpus", name + " was not tested, because it works only with others");
        for (const char* driver : {"exec", "oci"}) {
            const auto subject = fmt::format("{} under {}: ", name, driver);
            if (const auto found = plugins.driver(driver); !found || !(*found)->status().healthy)
                report.note("gpus", subject + "not tested, because the driver is unavailable");
            else if (const auto ran = run(group, gpu.id(), driver))
                report.ok("gpus", subject + *ran);
            else if (ran.error().message().starts_with("load "))
                report.problem(
                    Severity::Warning, "gpus", subject + "not tested: " + ran.error().message(),
                    "Install skopeo, and let /etc/containers/policy.json accept docker-archive images.");
            else
                report.problem(Severity::Error, "gpus", subject + ran.error().message(), gpu_advice(group));
        }
    }
};

}  // namespace

void try_gpus(const Host& host, agent::PluginHost& plugins, const agent::PluginHostOptions& options,
              Report& report) {
    const GpuTrials trials{host, plugins, options, report};
    model::Node node;
    trials.devices.apply(node);
    const auto& groups = node.node_resources().devices();
    utsname system{};
    ::uname(&system);
    report.note("gpus", fmt::format("drover {} on Linux {} ({})\n{}", kVersion, system.release,
                                    system.machine, device_attributes(groups)));
    if (std::ranges::none_of(groups, [](const auto& group) { return model::is_accelerator(group); }))
        report.problem(Severity::Error, "gpus", "no plugin found a GPU or other accelerator",
                       "See the devices check below.");
    for (const auto& group : groups)
        for (const auto& gpu : group.instances())
            if (model::is_accelerator(group) && !DeferredSignals::is_pending())
                trials.check(node, group, gpu);
}

}  // namespace drover::cli::doctor
