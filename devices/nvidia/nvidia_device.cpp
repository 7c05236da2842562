// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/nvidia_device.h"

#include "base/log.h"
#include "base/strings.h"
#include "devices/model_sizes.h"
#include "devices/nvidia/gpu_nodes.h"
#include "devices/nvidia/mps.h"
#include "drover/units.h"

namespace drover::devices {
namespace {

constexpr char kVendor[] = "nvidia", kType[] = "gpu";
constexpr std::chrono::seconds kScanTimeout(30);  // after which the driver counts as hung
constexpr int64_t kPollsPerStartProbe = 12;

const sdk::Schema<NvidiaConfig>& schema() {
    using C = NvidiaConfig;
    static const auto out = sdk::Schema<C>()
                                .optional("enabled", &C::enabled)
                                .optional("ignored_gpu_ids", &C::ignored_gpu_ids)
                                .optional("fingerprint_period", &C::fingerprint_period)
                                .optional("share_memory", &C::share_memory)
                                .optional("replicas", &C::replicas)
                                .optional("shared_gpu_ids", &C::shared_gpu_ids)
                                .optional("mps_pipe_directory", &C::mps_pipe_directory)
                                .optional("mps_shm_directory", &C::mps_shm_directory)
                                .optional("cdi", &C::cdi)
                                .optional("cgroup_memory_limits", &C::cgroup_memory_limits)
                                .optional("ignored_xids", &C::ignored_xids)
                                .optional("drain_xids", &C::drain_xids)
                                .optional("fatal_xids", &C::fatal_xids);
    return out;
}

std::map<std::string, sdk::Attribute> attributes(const Gpu& gpu, const std::string& driver_version) {
    std::map<std::string, sdk::Attribute> out{{"driver_version", {driver_version, ""}}};
    const auto add = [&](const char* name, std::optional<int64_t> value, const char* unit) {
        if (value) out[name] = sdk::with_unit(*value, unit);
    };
    const auto state = [&](const char* name, std::optional<bool> on) {
        if (on) out[name] = {std::string(*on ? "Enabled" : "Disabled"), ""};
    };
    add("memory", gpu.memory_mib, sdk::unit::kMiB);
    add("bar1", gpu.bar1_mib, sdk::unit::kMiB);
    add("power", gpu.power_limit_w, sdk::unit::kWatt);
    add("cores_clock", gpu.cores_clock_mhz, sdk::unit::kMHz);
    add("memory_clock", gpu.memory_clock_mhz, sdk::unit::kMHz);
    add("pci_bandwidth", gpu.pci_mb_per_s, sdk::unit::kMBPerSecond);
    if (gpu.mig) out["kind"] = {std::string("partition"), ""};
    state("display_state", gpu.display);
    state("persistence_mode", gpu.persistence);
    if (gpu.compute_capability) out["compute_capability"] = {*gpu.compute_capability, ""};
    return out;
}

sdk::DeviceStats figures(const Gpu& gpu, const GpuUsage& now) {
    sdk::DeviceStats out;
    const auto add = [&](const char* name, std::optional<int64_t> value, std::optional<int64_t> whole,
                         const char* unit, const char* description) {
        if (!value) return;
        sdk::StatValue figure{.value = *value, .denominator = {}, .unit = unit, .description = description};
        if (whole) figure.denominator = static_cast<double>(*whole);
        out.stats.values[name] = std::move(figure);
    };
    add("Memory state", now.memory_mib, gpu.memory_mib, "MiB", "Used and total memory");
    add("BAR1 buffer state", now.bar1_mib, gpu.bar1_mib, "MiB", "Used and total BAR1 memory");
    add("Power usage", now.power_w, gpu.power_limit_w, "W", "Power draw and power limit of the board");
    add("Temperature", now.temperature_c, {}, "C", "Temperature of the GPU");
    add("GPU utilization", now.gpu_percent, {}, "%", "Share of the last period in which a kernel ran");
    add("Memory utilization", now.memory_percent, {}, "%",
        "Share of the last period in which memory was in use");
    add("Encoder utilization", now.encoder_percent, {}, "%",
        "Share of the last period in which the encoder was busy");
    add("Decoder utilization", now.decoder_percent, {}, "%",
        "Share of the last period in which the decoder was busy");
    add("ECC L1 errors", now.ecc_l1, {}, "#", "Errors corrected in the L1 cache since the driver was loaded");
    add("ECC L2 errors", now.ecc_l2, {}, "#", "Errors corrected in the L2 cache since the driver was loaded");
    add("ECC memory errors", now.ecc_memory, {}, "#",
        "Errors corrected in the memory since the driver was loaded");
    for (const auto& [pid, mib] : now.process_mib)
        out.stats.nested[sdk::kProcessStats].values[std::to_string(pid)].value = mib;
    if (auto memory = out.stats.values.find("Memory state"); memory != out.stats.values.end())
        out.summary = memory->second;
    out.utilization_percent = now.gpu_percent;
    out.memory_used_mb = now.memory_mib;
    out.memory_total_mb = gpu.memory_mib;
    return out;
}

bool has_replicas(const Gpu& gpu, const NvidiaConfig& config) {
    const auto& ids = config.shared_gpu_ids;
    return config.replicas > 1 && (ids.empty() || std::ranges::find(ids, gpu.uuid) != ids.end());
}

std::string group_name(const Gpu& gpu, const GpuScan& scan, const NvidiaConfig& config) {
    ModelSizes sizes;
    for (const auto& entry : scan.gpus) sizes.add(entry.gpu.name, entry.gpu.memory_mib.value_or(0));
    return sizes.group_name(gpu.name, gpu.memory_mib.value_or(0)) +
           (has_replicas(gpu, config) ? " shared" : "");
}

// Returns the multi-node NVLink domain of the node's GPUs, or "" unless there is exactly one.
std::string nvlink_domain(const GpuScan& scan) {
    std::set<std::string> domains;
    for (const auto& entry : scan.gpus) domains.insert(entry.gpu.nvlink_domain);
    domains.erase("");
    return domains.size() == 1 ? *domains.begin() : "";
}

std::vector<Gpu> all_gpus(const GpuScan& scan) {
    auto all = scan.ignored;
    for (const auto& entry : scan.gpus) all.push_back(entry.gpu);
    return all;
}

Result<GpuScan::Entry> find_gpu(const GpuScan& scan, const std::string& id) {
    for (const auto& entry : scan.gpus)
        if (entry.gpu.uuid == id) return entry;
    return make_error(Code::NotFound, "there is no GPU {:?}", id);
}

sdk::DeviceSharing sharing_of(const Gpu& gpu, const NvidiaConfig& config) {
    constexpr int64_t kBelievableMib = 4 << 20;
    const int64_t memory = gpu.memory_mib.value_or(0);
    return {.replicas = has_replicas(gpu, config) ? config.replicas : 0,
            .memory_mb = config.share_memory && memory <= kBelievableMib ? memory : 0,
            .enforced = !config.mps_pipe_directory.empty()};
}

// Tells the scheduler which of the group's GPUs an image cannot get.
void report_cdi_coverage(const std::map<std::string, GpuCdiDevice>& resolved, const NvidiaConfig& config,
                         sdk::DeviceGroup& group) {
    // Older servers send no image to a node if any of its groups is marked.
    if (group.name.starts_with(kUnknownGpuModel)) return;
    std::vector<std::string> missing;
    for (const auto& gpu : group.devices) {
        const auto& device = resolved.at(gpu.id);
        // If a reservation has no CDI names, the oci driver takes the UUID as the name.
        const bool covered =
            config.cdi ? !device.name.empty() : device.error.empty() && device.name.ends_with("=" + gpu.id);
        if (!covered) missing.push_back(gpu.id);
    }
    if (missing.size() == group.devices.size())
        group.attributes["cdi_missing"] = {true, ""};
    else if (!missing.empty())
        group.attributes["unique.cdi_missing_ids"] = {join(missing, ","), ""};  // model::kCdiMissingIds
}

// Returns the CDI names of the GPUs, or none unless each has one.
std::vector<std::string> cdi_names(const std::map<std::string, GpuCdiDevice>& resolved,
                                   const std::vector<std::string>& ids) {
    std::vector<std::string> names;
    for (const auto& id : ids) {
        const auto& device = resolved.at(id);
        if (device.name.empty()) {
            if (!device.error.empty())
                log::warn("nvidia-gpu", "starting a task without CDI; run `nvidia-ctk cdi generate`",
                          {{"error", device.error}});
            return {};
        }
        names.push_back(device.name);
    }
    return names;
}

// The group of this name, made when it is the first one's.
template <class Group>
Group& group_of(std::vector<Group>& groups, const std::string& name) {
    for (Group& group : groups)
        if (group.name == name) return group;
    Group& made = groups.emplace_back();
    made.vendor = kVendor;
    made.type = kType;
    made.name = name;
    return made;
}

}  // namespace

std::optional<sdk::HclSpec> NvidiaDevice::config_schema() const {
    return schema().spec();
}

Status NvidiaDevice::set_config(std::string_view msgpack) {
    DROVER_TRY(NvidiaConfig config, schema().decode(msgpack));
    if (config.fingerprint_period <= std::chrono::nanoseconds(0))
        return make_error(Code::InvalidArgument, "fingerprint_period: expected more than 0, found {}ns",
                          config.fingerprint_period.count());
    if (config.replicas < 1 || config.replicas > sdk::DeviceSharing::kReplicasMax)
        return make_error(Code::InvalidArgument, "replicas: expected 1 to {}, found {}",
                          sdk::DeviceSharing::kReplicasMax, config.replicas);
    if (config.replicas == 1 && !config.shared_gpu_ids.empty())
        return make_error(Code::InvalidArgument, "shared_gpu_ids: requires replicas of 2 or more, found 1");
    if (!config.mps_pipe_directory.empty() && !config.mps_pipe_directory.starts_with('/'))
        return make_error(Code::InvalidArgument, "mps_pipe_directory: expected an absolute path, found {:?}",
                          config.mps_pipe_directory);
    if (!config.mps_shm_directory.starts_with('/'))
        return make_error(Code::InvalidArgument, "mps_shm_directory: expected an absolute path, found {:?}",
                          config.mps_shm_directory);
    if (config.cgroup_memory_limits && !config.cdi)
        return make_error(Code::InvalidArgument, "cgroup_memory_limits: requires cdi = true");
    DROVER_CHECK(watch_->configure({config.ignored_xids, config.drain_xids, config.fatal_xids}));
    std::lock_guard lock(mutex_);
    config_ = std::move(config);
    last_look_.reset();  // it left out what was ignored then
    return {};
}

NvidiaConfig NvidiaDevice::config() const {
    std::lock_guard lock(mutex_);
    return config_;
}

Result<GpuScan> NvidiaDevice::look() {
    const auto now = config();
    if (!now.enabled) return make_error(Code::NotFound, "disabled by its configuration (enabled = false)");
    auto seen = watch_->scan(kScanTimeout);
    if (seen)
        std::erase_if(seen->gpus, [&](const GpuScan::Entry& one) {
            const bool ignored = std::ranges::count(now.ignored_gpu_ids, one.gpu.uuid) > 0;
            if (ignored) seen->ignored.push_back(one.gpu);
            return ignored;
        });
    const std::lock_guard lock(mutex_);
    last_look_ = seen ? std::optional(*seen) : std::nullopt;
    return seen;
}

cdi::Registry NvidiaDevice::read_cdi() {
    const std::lock_guard lock(cdi_mutex_);
    cdi_.reload(root_);
    return cdi_;
}

Result<std::vector<sdk::DeviceGroup>> NvidiaDevice::fingerprint() {
    DROVER_TRY(const GpuScan seen, look());
    const auto now = config();
    std::vector<sdk::DeviceGroup> groups;
    std::map<std::string, int64_t> smallest_mib;
    const auto cdi_devices = resolve_gpu_cdi(read_cdi(), all_gpus(seen), root_);
    auto start_fault = start_probe_.fault(kPollsPerStartProbe * now.fingerprint_period.count());
    if (start_fault.empty() && !now.mps_pipe_directory.empty())
        if (const auto usable = check_mps_daemon({now.mps_pipe_directory, now.mps_shm_directory}); !usable)
            start_fault = usable.error().message();
    for (const auto& entry : seen.gpus) {
        const Gpu& gpu = entry.gpu;
        sdk::DeviceGroup& group = group_of(groups, group_name(gpu, seen, now));
        // GPUs of a group differ only in their settings. ECC takes some memory, so the smallest describes
        // all.
        const int64_t memory_mib = gpu.memory_mib.value_or(std::numeric_limits<int64_t>::max());
        if (group.devices.empty() || memory_mib < smallest_mib[group.name]) {
            smallest_mib[group.name] = memory_mib;
            group.attributes = attributes(gpu, seen.driver_version);
            group.sharing = sharing_of(gpu, now);
            group.device_class = sdk::DeviceClass::Accelerator;
            if (has_replicas(gpu, now)) group.attributes.insert({"kind", {std::string("shared"), ""}});
        }
        auto health = entry.health();
        if (!start_fault.empty()) health.escalate({Severity::Withhold, start_fault});
        if (const auto& device = cdi_devices.at(gpu.uuid);
            now.cdi && !device.name.empty() && !device.error.empty())
            health.escalate({Severity::Withhold, device.error});
        group.devices.push_back({.id = gpu.uuid,
                                 .healthy = health.healthy(),
                                 .health_description = health.reason,
                                 .pci_bus_id = gpu.pci_bus_id,
                                 .link_group = entry.link_group,
                                 .links = entry.links,
                                 .draining = !health.healthy() && health.severity != Severity::Fatal,
                                 .evacuate = health.severity == Severity::Drain,
                                 .parent = gpu.parent_uuid});
    }
    if (const auto domain = nvlink_domain(seen); !domain.empty())
        for (auto& group : groups) group.attributes["nvlink_domain"] = {domain, ""};
    for (auto& group : groups) report_cdi_coverage(cdi_devices, now, group);
    return groups;
}

Result<sdk::DeviceReservation> NvidiaDevice::reserve(const std::vector<std::string>& device_ids) {
    DROVER_TRY(const GpuScan seen, look());
    std::vector<Gpu> wanted;
    for (const std::string& id : device_ids) {
        DROVER_TRY(const auto found, find_gpu(seen, id));
        if (const auto health = found.health(); !health.healthy())
            return make_error(Code::FailedPrecondition, "{}: {}", id, health.reason);
        wanted.push_back(found.gpu);
    }
    sdk::DeviceReservation out;
    // The first is for NVIDIA's container runtime, the second for CUDA itself, also in a task without a
    // container.
    out.env["NVIDIA_VISIBLE_DEVICES"] = out.env["CUDA_VISIBLE_DEVICES"] = join(device_ids, ",");
    out.devices = gpu_nodes(wanted, root_);
    if (config().cdi)
        out.cdi_devices = cdi_names(resolve_gpu_cdi(read_cdi(), all_gpus(seen), root_), device_ids);
    return out;
}

Result<sdk::DeviceReservation> NvidiaDevice::reserve_share(const std::vector<std::string>& device_ids,
                                                           const sdk::DeviceShare& share) {
    DROVER_TRY(auto out, reserve(device_ids));
    // For programs that keep to a limit by themselves.
    out.env["DROVER_GPU_SHARE"] = fmt::format("{:.4f}", share.part);
    if (share.memory_mb > 0) out.env["DROVER_GPU_MEMORY_MB"] = std::to_string(share.memory_mb);
    const auto now = config();
    if (now.cgroup_memory_limits && share.memory_mb > 0) {
        DROVER_CHECK(check_memory_limit_hook(read_cdi(), out.cdi_devices));
        for (const char* name :
             {"NVIDIA_GPU_MEMORY_REQUEST", "NVIDIA_GPU_MEMORY_LIMIT"})  // the hook needs both
            out.env[name] = std::to_string(share.memory_mb);
    }
    if (!now.mps_pipe_directory.empty())
        DROVER_CHECK(
            add_mps_client({now.mps_pipe_directory, now.mps_shm_directory}, device_ids.size(), share, out));
    return out;
}

Status NvidiaDevice::clear_fault(const std::string& device_id) {
    DROVER_TRY(const GpuScan seen, look());
    DROVER_TRY(const auto found, find_gpu(seen, device_id));
    if (!found.current.healthy())
        return make_error(Code::FailedPrecondition, "{} is still unhealthy: {}", device_id,
                          found.current.reason);
    return watch_->clear_fault(device_id);
}

Result<std::vector<sdk::DeviceGroupStats>> NvidiaDevice::stats() {
    std::optional<GpuScan> seen;
    {
        std::lock_guard lock(mutex_);
        seen = last_look_;  // asked each second: what a GPU is does not change as fast as how it is doing
    }
    if (!seen) {
        DROVER_TRY(seen, look());
    }
    std::vector<sdk::DeviceGroupStats> groups;
    const auto settings = config();
    for (const auto& entry : seen->gpus) {
        if (entry.health().severity == Severity::Fatal) continue;
        const Gpu& gpu = entry.gpu;
        if (auto now = seen->nvml->usage(gpu))
            group_of(groups, group_name(gpu, *seen, settings)).instances[gpu.uuid] = figures(gpu, *now);
    }
    return groups;
}

}  // namespace drover::devices
