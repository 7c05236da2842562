// SPDX-License-Identifier: Apache-2.0
#include "fingerprint/machine.h"

#include <hwloc.h>

#include "base/strings.h"

namespace drover::fingerprint {
namespace {

uint32_t lowest(hwloc_const_bitmap_t set) {
    return static_cast<uint32_t>(std::max(0, hwloc_bitmap_first(set)));
}

template <class Pci>
std::string bus_id(const Pci& pci) {
    return fmt::format("{:04x}:{:02x}:{:02x}.{:x}", pci.domain, pci.bus, pci.dev, pci.func);
}

// Classifies a PCI device. Returns an empty string for bridges and chipset parts, which tasks never use.
std::string_view pci_kind(unsigned class_id) {
    switch (class_id >> 8) {
        case 0x01:
            return "disk";
        case 0x02:
            return "nic";
        case 0x03:
            return "gpu";
        case 0x0b:
        case 0x12:
            return "accelerator";
        case 0x06:
        case 0x08:
        case 0x11:
        case 0x13:
        case 0xff:
            return "";
        default:
            return "other";
    }
}

class Topology {
 public:
    // Loads the machine's topology. hwloc's GPU components are disabled, because they load many graphics
    // libraries and sysfs already tells where each PCI device is attached.
    static Result<std::unique_ptr<Topology>> load() {
        std::unique_ptr<Topology> out(new Topology);
        if (hwloc_topology_init(&out->topology_) != 0)
            return make_error(Code::Internal, "hwloc_topology_init failed");
        for (const char* component : {"gl", "opencl", "cuda", "nvml", "rsmi", "levelzero", "pci"}) {
            hwloc_topology_set_components(out->topology_, HWLOC_TOPOLOGY_COMPONENTS_FLAG_BLACKLIST,
                                          component);
        }
        hwloc_topology_set_io_types_filter(out->topology_, HWLOC_TYPE_FILTER_KEEP_ALL);
        hwloc_topology_set_flags(out->topology_, HWLOC_TOPOLOGY_FLAG_INCLUDE_DISALLOWED);
        if (hwloc_topology_load(out->topology_) != 0) return Error::from_errno("hwloc_topology_load");
        return out;
    }
    ~Topology() {
        if (topology_) hwloc_topology_destroy(topology_);
    }
    Topology(const Topology&) = delete;
    Topology& operator=(const Topology&) = delete;

    Machine read() const {
        Machine out;
        const auto allowed = hwloc_topology_get_allowed_cpuset(topology_);
        for (hwloc_obj_t pu = nullptr; (pu = hwloc_get_next_obj_by_type(topology_, HWLOC_OBJ_PU, pu));) {
            LogicalCpu core;
            core.id = pu->os_index;
            core.allowed = hwloc_bitmap_isset(allowed, pu->os_index) != 0;
            if (const auto package = hwloc_get_ancestor_obj_by_type(topology_, HWLOC_OBJ_PACKAGE, pu)) {
                core.socket =
                    package->os_index == HWLOC_UNKNOWN_INDEX ? package->logical_index : package->os_index;
            }
            const auto physical = hwloc_get_ancestor_obj_by_type(topology_, HWLOC_OBJ_CORE, pu);
            core.physical = physical ? lowest(physical->cpuset) : core.id;
            if (const auto cache = hwloc_get_ancestor_obj_by_type(topology_, HWLOC_OBJ_L3CACHE, pu))
                core.l3 = lowest(cache->cpuset);
            const int numa = pu->nodeset ? hwloc_bitmap_first(pu->nodeset) : -1;
            core.numa = numa < 0 ? 0 : static_cast<uint32_t>(numa);
            out.cores.push_back(core);
        }
        std::sort(out.cores.begin(), out.cores.end(),
                  [](const LogicalCpu& a, const LogicalCpu& b) { return a.id < b.id; });
        for (hwloc_obj_t node = nullptr;
             (node = hwloc_get_next_obj_by_type(topology_, HWLOC_OBJ_NUMANODE, node));) {
            out.numa_nodes.push_back(node->os_index);
        }
        std::sort(out.numa_nodes.begin(), out.numa_nodes.end());
        for (const uint32_t id : out.numa_nodes) {
            const bool usable = hwloc_bitmap_isset(hwloc_topology_get_allowed_nodeset(topology_), id) != 0;
            const uint64_t bytes =
                hwloc_get_numanode_obj_by_os_index(topology_, id)->attr->numanode.local_memory;
            out.memory_mb.push_back(usable ? static_cast<int64_t>(bytes >> 20) : 0);
        }
        read_pci(&out);
        mark_efficient(&out);
        read_distances(&out);
        return out;
    }

 private:
    Topology() = default;

    void read_pci(Machine* out) const {
        constexpr size_t kDevicesMax = 1024;  // enough for the virtual functions of a few NICs
        for (hwloc_obj_t device = nullptr;
             (device = hwloc_get_next_pcidev(topology_, device)) && out->pci.size() < kDevicesMax;) {
            const auto kind = pci_kind(device->attr->pcidev.class_id);
            if (kind.empty()) continue;
            auto& to = out->pci.emplace_back();
            to.set_bus_id(bus_id(device->attr->pcidev));
            to.set_kind(std::string(kind));
            if (const auto child = device->io_first_child; child && child->name)
                to.set_name(valid_utf8(child->name));
            // Record the device's NUMA node only if it is known. If it is not, hwloc attaches the device to
            // the root of the topology.
            const auto near = hwloc_get_non_io_ancestor_obj(topology_, device);
            if (out->numa_nodes.size() > 1 &&
                !hwloc_bitmap_isequal(near->cpuset, hwloc_get_root_obj(topology_)->cpuset) &&
                !hwloc_bitmap_iszero(near->nodeset))
                to.set_numa_node(lowest(near->nodeset));
            for (auto above = device->parent; above->type == HWLOC_OBJ_BRIDGE; above = above->parent)
                if (above->attr->bridge.upstream_type == HWLOC_OBJ_BRIDGE_PCI)
                    to.set_pci_switch(bus_id(above->attr->bridge.upstream.pci));
        }
    }

    std::string kind_info(int kind, std::string_view name) const {
        unsigned count = 0;
        hwloc_info_s* infos = nullptr;
        hwloc_cpukinds_get_info(topology_, static_cast<unsigned>(kind), nullptr, nullptr, &count, &infos, 0);
        for (unsigned i = 0; i < count; ++i)
            if (name == infos[i].name) return infos[i].value;
        return "";
    }

    // Performance cores form several kinds if some of them are slightly faster than the rest.
    bool is_about_as_fast(int kind, int fastest) const {
        if (kind_info(kind, "CoreType") != kind_info(fastest, "CoreType")) return false;
        bool known = false;
        for (const char* measure : {"LinuxCapacity", "FrequencyMaxMHz"}) {
            const auto own = parse_int(kind_info(kind, measure)),
                       top = parse_int(kind_info(fastest, measure));
            if (!own || !top) continue;
            if (*own < *top - *top / 10) return false;
            known = true;
        }
        return known;
    }

    // Marks the efficiency cores of a hybrid processor. hwloc lists the fastest kind of core last.
    void mark_efficient(Machine* out) const {
        const int kinds = hwloc_cpukinds_get_nr(topology_, 0);
        for (int kind = 0; kind + 1 < kinds; ++kind) {
            if (is_about_as_fast(kind, kinds - 1)) continue;
            int efficiency = -1;
            const auto set = hwloc_bitmap_alloc();
            if (hwloc_cpukinds_get_info(topology_, static_cast<unsigned>(kind), set, &efficiency, nullptr,
                                        nullptr, 0) == 0 &&
                efficiency >= 0) {
                for (auto& core : out->cores) {
                    if (hwloc_bitmap_isset(set, core.id)) core.efficient = true;
                }
            }
            hwloc_bitmap_free(set);
        }
    }

    void read_distances(Machine* out) const {
        unsigned count = 1;
        hwloc_distances_s* latency = nullptr;
        if (hwloc_distances_get_by_type(topology_, HWLOC_OBJ_NUMANODE, &count, &latency,
                                        HWLOC_DISTANCES_KIND_MEANS_LATENCY, 0) != 0 ||
            count == 0) {
            return;
        }
        if (latency->nbobjs == out->numa_nodes.size()) {
            for (unsigned row = 0; row < latency->nbobjs; ++row) {
                auto& values = out->distances.emplace_back();
                for (unsigned column = 0; column < latency->nbobjs; ++column) {
                    values.push_back(static_cast<uint32_t>(latency->values[row * latency->nbobjs + column]));
                }
            }
        }
        hwloc_distances_release(topology_, latency);
    }

    hwloc_topology_t topology_ = nullptr;
};

}  // namespace

Result<Machine> read_machine() {
    DROVER_TRY(const auto hwloc, Topology::load());
    return hwloc->read();
}

}  // namespace drover::fingerprint
