// SPDX-License-Identifier: Apache-2.0
#include "devices/amd/amd_device.h"

#include "devices/model_sizes.h"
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

// The display GPUs of Ryzen processors. Those that are built for compute, such as gfx1151, are left out.
bool is_integrated(std::string_view architecture) {
    constexpr std::string_view kIntegrated[] = {"gfx902",  "gfx909",  "gfx90c",  "gfx1033",
                                                "gfx1035", "gfx1036", "gfx1037", "gfx1103",
                                                "gfx1150", "gfx1152", "gfx1153"};
    return std::ranges::count(kIntegrated, architecture) > 0;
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
    out.pci_location = bdf;
    out.render_minor = value("drm_render_minor");
    out.compute_units = value("simd_count") / std::max<uint64_t>(1, value("simd_per_cu"));
    auto bank = sysfs::pairs(fmt::format("{}{}/{}/mem_banks/0/properties", root_, kComputeNodes, node), ' ');
    out.bank_mb = std::clamp<int64_t>(parse_int(bank["size_in_bytes"]).value_or(0) >> 20, 0, 4 << 20);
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

// Turns the topology nodes of one physical card into partitions. Only the first node has the card's PCI
// address, name, sensors and error counters.
void AmdDevice::make_partitions(std::vector<Card>& nodes) {
    std::ranges::sort(nodes, {}, &Card::render_minor);
    const Card whole = nodes.front();
    const int64_t equal_share = whole.memory_mb / std::ssize(nodes);
    for (Card& node : nodes) {
        node.is_partition = true;
        if (!whole.device.healthy) node.device = whole.device;
        node.device.id = fmt::format("{}-p{}", whole.device.id, node.render_minor - whole.render_minor);
        node.device.parent = whole.device.id;
        node.device.pci_bus_id = whole.device.pci_bus_id;
        node.name = fmt::format("{} {}CU", whole.name, node.compute_units);
        node.dir = whole.dir;
        // Several partitions can share one memory bank.
        node.memory_mb = node.bank_mb > 0 ? node.bank_mb : equal_share;
        if (equal_share > 0) node.memory_mb = std::min(node.memory_mb, equal_share);
    }
}

Status AmdDevice::scan() {
    if (!smi_ && !path_exists(root_ + kComputeNodes))
        return make_error(Code::NotFound, "no AMD driver: there is no {}", kComputeNodes);
    if (!smi_) smi_.emplace(root_);
    cards_.clear();
    // The kernel reports a partition's index as the PCI function, which is the lowest three bits.
    std::map<uint64_t, std::vector<Card>> by_slot;
    for (const auto& node : sysfs::names(root_ + kComputeNodes))
        if (const auto card = read_card(node)) by_slot[card->pci_location >> 3].push_back(*card);
    for (auto& [slot, nodes] : by_slot) {
        // SR-IOV functions share a slot too, but each has its own ID and memory.
        if (nodes.size() > 1 &&
            (nodes[0].device.id == nodes[1].device.id || std::ranges::count(nodes, 0, &Card::memory_mb) > 0))
            make_partitions(nodes);
        for (const Card& card : nodes) {
            const auto ignores = [&id = card.device.id](const std::string& ignored) {
                return id == ignored || id.starts_with(ignored + "-p");
            };
            if (std::ranges::none_of(config_.ignored_gpu_ids, ignores)) cards_[card.device.id] = card;
        }
    }
    ModelSizes sizes;
    for (const auto& [id, card] : cards_) sizes.add(card.name, card.memory_mb);
    for (auto& [id, card] : cards_) card.group = sizes.group_name(card.name, card.memory_mb);
    return {};
}

Result<std::vector<sdk::DeviceGroup>> AmdDevice::fingerprint() {
    const std::lock_guard lock(mutex_);
    DROVER_CHECK(scan());
    std::map<std::string, sdk::DeviceGroup> groups;
    std::map<std::string, int64_t> smallest_mb;
    for (const auto& [id, card] : cards_) {
        auto& group = groups[card.group];
        auto& memory_mb = smallest_mb.try_emplace(card.group, card.memory_mb).first->second;
        memory_mb = std::min(memory_mb, card.memory_mb);
        group.sharing.memory_mb = config_.share_memory ? memory_mb : 0;
        group.device_class = sdk::DeviceClass::Accelerator;
        group.last_resort = is_integrated(card.architecture);
        group.attributes["architecture"] = {card.architecture, ""};
        if (card.is_partition || is_integrated(card.architecture))
            group.attributes["kind"] = {std::string(card.is_partition ? "partition" : "integrated"), ""};
        if (memory_mb > 0) group.attributes["memory"] = sdk::with_unit(memory_mb, sdk::unit::kMiB);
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
    // UUID, and partitions, which share one, are therefore selected only through their device files.
    if (std::ranges::all_of(device_ids, [this](const std::string& id) {
            return id.starts_with("GPU-") && !cards_.at(id).is_partition;
        }))
        out.env["ROCR_VISIBLE_DEVICES"] = join(device_ids, ",");
    return out;
}

Result<std::vector<sdk::DeviceGroupStats>> AmdDevice::stats() {
    const std::lock_guard lock(mutex_);
    if (cards_.empty()) DROVER_CHECK(scan());
    std::map<std::string, sdk::DeviceGroupStats> groups;
    for (const auto& [id, card] : cards_) {
        if (!card.device.healthy) continue;
        auto& out = groups[card.group].instances[id];
        const auto add = [&out, &dir = card.dir](const char* name, const std::string& file, int64_t per,
                                                 const char* unit) {
            if (out.stats.values.contains(name)) return;
            if (const auto value = sysfs::number(dir + file))
                out.stats.values[name] = {*value / per, {}, unit, ""};
        };
        if (!card.is_partition) {
            if (const auto bytes = sysfs::number(card.dir + "mem_info_vram_used")) {
                out.memory_used_mb = *bytes >> 20;
                out.memory_total_mb = card.memory_mb;
                out.summary = {*out.memory_used_mb, static_cast<double>(card.memory_mb), "MiB", ""};
                out.stats.values["Memory state"] = out.summary;
            }
            out.utilization_percent = sysfs::number(card.dir + "gpu_busy_percent");
            if (out.utilization_percent)
                out.stats.values["GPU utilization"] = {*out.utilization_percent, {}, "%", ""};
        }
        for (const auto& sensor : sysfs::names(card.dir + "hwmon")) {
            // Some cards, such as the MI300, have only the junction temperature and the current power.
            for (const char* file : {"temp1_input", "temp2_input"})
                add("Temperature", fmt::format("hwmon/{}/{}", sensor, file), 1000, "C");
            for (const char* file : {"power1_average", "power1_input"})
                add("Power usage", fmt::format("hwmon/{}/{}", sensor, file), 1'000'000, "W");
        }
    }
    return amd_groups(std::move(groups));
}

}  // namespace drover::devices
