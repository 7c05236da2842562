// SPDX-License-Identifier: Apache-2.0
#include "devices/amd/amd_device.h"

#include "devices/sysfs.h"
#include "drover/units.h"

namespace drover::devices {
namespace {

constexpr char kComputeNodes[] = "/sys/class/kfd/kfd/topology/nodes";

const sdk::Schema<AmdConfig>& amd_schema() {
    static const auto out = sdk::Schema<AmdConfig>()
                                .optional("ignored_gpu_ids", &AmdConfig::ignored_gpu_ids)
                                .optional("share_memory", &AmdConfig::share_memory);
    return out;
}

template <class Group>
std::vector<Group> amd_groups(std::map<std::string, Group> by_name) {
    std::vector<Group> out;
    for (auto& [name, group] : by_name) {
        group.vendor = "amd";
        group.type = "gpu";
        group.name = name;
        out.push_back(std::move(group));
    }
    return out;
}

}  // namespace

std::optional<sdk::HclSpec> AmdDevice::config_schema() const {
    return amd_schema().spec();
}

Status AmdDevice::set_config(std::string_view msgpack) {
    const std::lock_guard lock(mutex_);
    DROVER_TRY(config_, amd_schema().decode(msgpack));
    cards_.clear();
    return {};
}

// Reads the GPU that a node of the kernel's compute topology describes. Returns nullopt if the node is a CPU
// or cannot be read.
std::optional<AmdDevice::Card> AmdDevice::read_card(const std::string& node) const {
    auto properties = sysfs::pairs(fmt::format("{}{}/{}/properties", root_, kComputeNodes, node), ' ');
    const auto value = [&properties](const char* key) { return parse_uint(properties[key]).value_or(0); };
    if (value("simd_count") == 0 || value("drm_render_minor") == 0) return std::nullopt;
    Card out;
    const uint64_t bdf = value("domain") << 16 | (value("location_id") & 0xffff),
                   target = value("gfx_target_version");
    out.device.pci_bus_id =
        fmt::format("{:04x}:{:02x}:{:02x}.{}", bdf >> 16, bdf >> 8 & 0xff, bdf >> 3 & 0x1f, bdf & 7);
    out.device.id =
        value("unique_id") != 0 ? fmt::format("GPU-{:016x}", value("unique_id")) : out.device.pci_bus_id;
    if (value("hive_id") != 0) out.device.link_group = fmt::format("xgmi-{:x}", value("hive_id"));
    out.architecture = fmt::format("gfx{}{:x}{:x}", target / 10000, target / 100 % 100, target % 100);
    out.render_node = fmt::format("renderD{}", value("drm_render_minor"));
    out.dir = fmt::format("{}/sys/class/drm/{}/device/", root_, out.render_node);
    out.memory_mb =
        std::clamp<int64_t>(sysfs::number(out.dir + "mem_info_vram_total").value_or(0) >> 20, 0, 4 << 20);
    const auto info = (smi_ ? smi_->query(bdf) : std::nullopt).value_or(AmdSmi::GpuInfo());
    for (const auto& name : {out.architecture, sysfs::text(out.dir + "product_name"), info.name})
        if (!name.empty()) out.name = name;
    if (info.uncorrected_errors > 0 || parse_int(sysfs::pairs(out.dir + "ras/umc_err_count", ':')["ue"]) > 0)
        out.device.health_description = "its memory has ECC errors that could not be corrected; reset it";
    else if (!path_exists(root_ + "/dev/dri/" + out.render_node))
        out.device.health_description = fmt::format("there is no /dev/dri/{}", out.render_node);
    out.device.healthy = out.device.health_description.empty();
    return out;
}

Status AmdDevice::scan() {
    if (cards_.empty() && !path_exists(root_ + kComputeNodes))
        return make_error(Code::NotFound, "no AMD driver: there is no {}", kComputeNodes);
    if (!smi_) smi_.emplace(root_);
    for (auto& [id, card] : cards_) {
        card.device.healthy = false;
        card.device.health_description = "the kernel does not list it any more";
    }
    const auto& ignored = config_.ignored_gpu_ids;
    for (const auto& node : sysfs::names(root_ + kComputeNodes))
        if (const auto card = read_card(node);
            card && std::ranges::find(ignored, card->device.id) == ignored.end())
            cards_[card->device.id] = *card;
    return {};
}

Result<std::vector<sdk::DeviceGroup>> AmdDevice::fingerprint() {
    const std::lock_guard lock(mutex_);
    DROVER_CHECK(scan());
    std::map<std::string, sdk::DeviceGroup> groups;
    for (const auto& [id, card] : cards_) {
        auto& group = groups[card.name];
        const int64_t shared = config_.share_memory ? card.memory_mb : 0;
        group.sharing.memory_mb = group.devices.empty() ? shared : std::min(shared, group.sharing.memory_mb);
        group.attributes["architecture"] = {card.architecture, ""};
        if (card.memory_mb > 0) group.attributes["memory"] = sdk::with_unit(card.memory_mb, sdk::unit::kMiB);
        group.devices.push_back(card.device);
    }
    return amd_groups(std::move(groups));
}

Result<sdk::DeviceReservation> AmdDevice::reserve(const std::vector<std::string>& device_ids) {
    const std::lock_guard lock(mutex_);
    DROVER_CHECK(scan());
    sdk::DeviceReservation out;
    out.devices.push_back({"/dev/kfd", root_ + "/dev/kfd", "rw"});
    for (const auto& id : device_ids) {
        const auto card = cards_.find(id);
        if (card == cards_.end()) return make_error(Code::NotFound, "there is no GPU {:?}", id);
        if (!card->second.device.healthy)
            return make_error(Code::FailedPrecondition, "{}: {}", id, card->second.device.health_description);
        const auto path = "/dev/dri/" + card->second.render_node;
        out.devices.push_back({path, root_ + path, "rw"});
    }
    // ROCm accepts UUIDs or indexes, but indexes depend on the device files that a task sees. Cards without a
    // UUID are therefore selected only through their device files.
    if (std::ranges::all_of(device_ids, [](const std::string& id) { return id.starts_with("GPU-"); }))
        out.env["ROCR_VISIBLE_DEVICES"] = join(device_ids, ",");
    return out;
}

Result<std::vector<sdk::DeviceGroupStats>> AmdDevice::stats() {
    const std::lock_guard lock(mutex_);
    if (cards_.empty()) DROVER_CHECK(scan());
    std::map<std::string, sdk::DeviceGroupStats> groups;
    for (const auto& [id, card] : cards_) {
        if (!card.device.healthy) continue;
        auto& out = groups[card.name].instances[id];
        const auto add = [&out, &dir = card.dir](const char* name, const std::string& file, int64_t per,
                                                 const char* unit) {
            if (const auto value = sysfs::number(dir + file))
                out.stats.values[name] = {*value / per, {}, unit, ""};
        };
        add("Memory state", "mem_info_vram_used", 1 << 20, "MiB");
        add("GPU utilization", "gpu_busy_percent", 1, "%");
        for (const auto& sensor : sysfs::names(card.dir + "hwmon")) {
            add("Temperature", fmt::format("hwmon/{}/temp1_input", sensor), 1000, "C");
            add("Power usage", fmt::format("hwmon/{}/power1_average", sensor), 1'000'000, "W");
        }
        if (const auto memory = out.stats.values.find("Memory state"); memory != out.stats.values.end()) {
            memory->second.denominator = static_cast<double>(card.memory_mb);
            out.summary = memory->second;
        }
    }
    return amd_groups(std::move(groups));
}

}  // namespace drover::devices
