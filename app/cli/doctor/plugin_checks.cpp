// SPDX-License-Identifier: Apache-2.0
// Turns the fingerprints of drivers and device plugins into findings.
#include <algorithm>

#include "base/distribution.h"
#include "base/files.h"
#include "cli/doctor/plugin_probe.h"
#include "cli/doctor/trial_task.h"
#include "model/isolation.h"
#include "model/node_faults.h"

namespace drover::cli::doctor {
namespace {

struct GpuVendor {
    std::string_view plugin, pci_id, fix;
};
constexpr GpuVendor kGpuVendors[] = {
    {"nvidia-gpu", "0x10de",
     "Install the NVIDIA driver with its libnvidia-ml library, and check it with `nvidia-smi`."},
    {"amd-gpu", "0x1002", "Install and load the amdgpu driver, and check that /dev/kfd exists."},
};

bool mentions(std::string_view text, std::string_view part) {
    return text.find(part) != std::string_view::npos;
}

bool has_block(const Host& host, const std::string& name) {
    return std::any_of(host.config.plugin().begin(), host.config.plugin().end(), [&](const auto& block) {
        return block.name() == name || block.name().ends_with("-" + name);
    });
}

std::string driver_fix(const agent::DriverStatus& driver) {
    if (mentions(driver.description, "cgroup") || mentions(driver.description, "mountpoint for"))
        return "Give the agent working cgroups; see the cgroups check.";
    if (driver.name == "exec")
        return fmt::format(
            "Install runc ({}), or correct the plugin's runtime. Start a container with "
            "`--privileged`.",
            install_hint("runc"));
    if (driver.name == "java")
        return fmt::format("Install runc and Java ({}).", install_hint("runc default-jre-headless"));
    if (driver.name == "oci" && mentions(driver.description, "data_root"))
        return "Mount the disk and create the directory, or remove data_root from the oci plugin.";
    if (driver.name == "oci" && mentions(driver.description, "overlayfs"))
        return "Put the data directory on a volume with ext4, XFS or Btrfs.";
    if (driver.name == "oci") return fmt::format("Install runc ({}).", install_hint("runc"));
    if (driver.name == "qemu") return fmt::format("Install QEMU ({}).", install_hint("qemu-system-x86"));
    if (driver.name == "docker")
        return fmt::format(
            "Install and start Docker ({}), or correct the plugin's endpoint. To run docker jobs "
            "without it, set docker_driver = \"oci\" in the client block.",
            install_hint("docker.io"));
    return fmt::format("See docs/reference/drivers/{}.md.", driver.name);
}

// Only notes, because both matter only on a node that teams share.
void note_isolation(const agent::DriverStatus& driver, const Report& report) {
    const auto unpatched = driver.attributes.find(fmt::format("driver.{}.runtime.unpatched", driver.name));
    if (unpatched != driver.attributes.end() && driver.name != "java")
        report.note(
            "isolation",
            fmt::format("{}: {} has known container escapes (CVE-2025-31133, CVE-2025-52565, "
                        "CVE-2025-52881).\nBefore teams share this node, install runc 1.2.8, 1.3.3 or later.",
                        driver.name, unpatched->second));
    const auto level = driver.attributes.find(model::isolation_attribute(driver.name));
    if (driver.name == "oci" && level != driver.attributes.end() && level->second != "restricted")
        report.note("isolation", "oci: level restricted needs user namespaces and Linux 5.19 or later");
}

void check_driver(const Host& host, const agent::DriverStatus& driver, Report& report) {
    if (driver.name == "docker" && host.config.client().docker_driver() == "oci")
        return report.note("drivers", "docker: served by the oci plugin");
    const auto text = fmt::format("{}: {}", driver.name, driver.description);
    if (driver.healthy) {
        const auto runtime = driver.attributes.find("driver.exec.runtime");
        report.ok("drivers",
                  fmt::format("{}: healthy{}", driver.name,
                              runtime == driver.attributes.end() ? "" : ", with " + runtime->second));
        return note_isolation(driver, report);
    }
    if (!host.root && (mentions(text, "requires root") || mentions(text, "requires cgroups") ||
                       mentions(text, std::strerror(EACCES))))
        return report.needs_root("drivers", text);
    if (driver.detected) return report.problem(Severity::Error, "drivers", text, driver_fix(driver));
    if (driver.description.starts_with("disabled")) return report.note("drivers", text);
    // Drivers other than exec are optional unless the operator configured them.
    if (driver.name == "exec" || has_block(host, driver.name))
        return report.problem(Severity::Warning, "drivers", text, driver_fix(driver));
    report.note("drivers", fmt::format("{}\nTo use it: {}", text, driver_fix(driver)));
}

void report_trial_task(const Host& host, const std::string& driver, const Result<std::string>& ran,
                       Report& report) {
    if (ran) return report.ok("tasks", driver + " ran a task");
    const auto text =
        fmt::format("{} cannot run a script in the task's directory: {}", driver, ran.error().message());
    const auto mount = noexec_mount(nearest_existing_alloc_dir(host));
    if (mount.empty())
        return report.problem(Severity::Error, "tasks", text,
                              fmt::format("See docs/reference/drivers/{}.md.", driver));
    report.problem(
        Severity::Warning, "tasks", fmt::format("{}\n{} is mounted with noexec.", text, mount),
        fmt::format("Run `mount -o remount,exec {}` and change /etc/fstab, or move client.alloc_dir.",
                    mount));
}

// Finds GPUs whose driver is missing, which no plugin can see. Ignores those reserved for virtual machines.
std::vector<std::string> gpus_on_pci_bus(const GpuVendor& vendor) {
    const std::string bus = "/sys/bus/pci/devices";
    auto addresses = list_dir(bus).value_or(std::vector<std::string>());
    std::erase_if(addresses, [&](const std::string& address) {
        const auto read = [&](const char* file) {
            return read_file(fmt::format("{}/{}/{}", bus, address, file), 4096).value_or("");
        };
        const auto type = read("class");  // 03: display controller; 12: accelerator
        return !read("vendor").starts_with(vendor.pci_id) ||
               !(type.starts_with("0x03") || type.starts_with("0x12")) ||
               mentions(read("uevent"), "DRIVER=vfio-pci");
    });
    return addresses;
}

// Returns true if the plugin is for GPUs that are installed, but that it cannot use.
bool report_unusable_gpus(const agent::PluginStatus& plugin, Report& report) {
    if (mentions(plugin.reason, "enabled = false")) return false;
    for (const auto& vendor : kGpuVendors) {
        if (vendor.plugin != plugin.name) continue;
        const auto gpus = gpus_on_pci_bus(vendor);
        if (gpus.empty() && !mentions(plugin.reason, "failed to fingerprint")) return false;
        report.problem(Severity::Warning, "devices",
                       fmt::format("{}: {}\nGPUs on the PCI bus: {}", plugin.name, plugin.reason,
                                   gpus.empty() ? "none" : join(gpus, ", ")),
                       vendor.fix);
        return true;
    }
    return false;
}

void check_device_group(const sdk::DeviceGroup& group, Report& report) {
    const auto name = fmt::format("{}/{}/{}", group.vendor, group.type, group.name);
    const auto healthy = std::ranges::count_if(group.devices, &sdk::Device::healthy);
    if (healthy > 0) report.ok("devices", fmt::format("{}: {} healthy", name, healthy));
    for (const auto& device : group.devices)
        if (!device.healthy)
            report.problem(Severity::Error, "devices",
                           fmt::format("{} {}: {}", name, device.id, device.health_description),
                           "After a driver upgrade, reboot. Otherwise look for its errors in `dmesg`, then "
                           "reset or replace the device.");
}

void check_nvidia_setup(const Host& host, const PluginProbe& probe, Report& report) {
    const auto gpus = std::ranges::find(probe.devices, "nvidia", &sdk::DeviceGroup::vendor);
    if (gpus == probe.devices.end()) return;
    std::vector<std::string> uncovered;
    for (const auto& group : probe.devices) {
        if (group.attributes.contains("cdi_missing")) uncovered.push_back(group.name);
        if (const auto ids = group.attributes.find(model::kCdiMissingIds); ids != group.attributes.end())
            uncovered.push_back(ids->second.text());
    }
    if (!uncovered.empty())
        report.problem(
            Severity::Warning, "devices",
            "these GPUs have no CDI specification, so oci tasks cannot use them: " + join(uncovered, ", "),
            "Install NVIDIA's container toolkit, and run `nvidia-ctk cdi generate "
            "--output=/etc/cdi/nvidia.yaml`.");
    if (!host.config.client().options().contains("gpu.visible_devices"))
        report.note("devices",
                    "CUDA_VISIBLE_DEVICES holds UUIDs, which some versions of vLLM and DeepSpeed reject.\n"
                    R"(For indexes, set client { options = { "gpu.visible_devices" = "index" } }.)");
}

void check_plugin(const Host& host, const agent::PluginStatus& plugin, const PluginProbe& probe,
                  Report& report) {
    using agent::PluginState;
    const auto text = fmt::format(
        "{}: {}", plugin.name, plugin.reason.empty() ? "timed out waiting for a fingerprint" : plugin.reason);
    if (plugin.state == PluginState::Healthy) {
        if (plugin.type == "device") return;
        if (const auto driver = probe.drivers.find(plugin.name);
            driver != probe.drivers.end() && driver->second.updated_at != 0)
            return check_driver(host, driver->second, report);
    }
    if (mentions(text, "driver.denylist") || mentions(text, "driver.allowlist"))
        return report.note("drivers", text);
    if (plugin.state != PluginState::Failed && report_unusable_gpus(plugin, report)) return;
    if (plugin.state == PluginState::Stopped) return report.note("devices", text);
    report.problem(Severity::Error, "plugins", text,
                   has_block(host, plugin.file.substr(plugin.file.rfind('-') + 1))
                       ? "Correct its plugin block."
                       : "Reinstall drover if this persists.");
}

}  // namespace

void check_plugins(const Host& host, const PluginProbe& probe, Report& report) {
    for (const auto& group : probe.devices) check_device_group(group, report);
    check_nvidia_setup(host, probe, report);
    for (const auto& plugin : probe.plugins) check_plugin(host, plugin, probe, report);
    for (const auto& [driver, ran] : probe.trial_tasks) report_trial_task(host, driver, ran, report);
    for (const auto& file : probe.external_files)
        report.note("plugins", file +
                                   " is external, so doctor does not test it; for its state, run `drover "
                                   "plugin status` here with an ACL token");
    if (!probe.unreadable_dir.empty())
        report.needs_root("plugins", "no permission to read " + probe.unreadable_dir);
    for (const auto& warning : probe.discovery_warnings)
        report.problem(
            Severity::Warning, "plugins", warning,
            "Give each external plugin an executable in plugin_dir and a plugin block of the same name.");
    const bool usable =
        std::ranges::any_of(probe.drivers, [](const auto& entry) { return entry.second.healthy; });
    if (!usable && host.root && probe.external_files.empty())
        report.problem(Severity::Error, "drivers", "no driver is healthy, so this client cannot run tasks",
                       "Fix or enable at least one driver.");
}

}  // namespace drover::cli::doctor
