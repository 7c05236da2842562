// SPDX-License-Identifier: Apache-2.0
#include "cli/output/hardware_text.h"

#include "base/pci_address.h"
#include "base/strings.h"
#include "cli/output/format.h"
#include "fingerprint/detector.h"
#include "model/device_model.h"
#include "model/devices.h"
#include "model/status.h"

namespace drover::cli {
namespace {

std::string share_text(double share, int64_t memory_mb, bool enforced) {
    if (share == 0 || share == 1) return "all";
    const auto size = memory_mb > 0 ? format_bytes(static_cast<uint64_t>(memory_mb) << 20)
                                    : fmt::format("{:.0f}%", share * 100);
    return size + (enforced ? " (enforced)" : " (not enforced)");
}

std::string holder_text(const std::string& job, const std::string& task, const std::string& alloc_id) {
    return fmt::format("{}/{} ({})", job, task, limit_id(alloc_id, kShortId));
}

std::map<std::string, int64_t> gpu_percents(const DeviceStatsList& stats) {
    std::map<std::string, int64_t> percents;
    for (const auto& group : stats)
        for (const auto& [id, gpu] : group.instance_stats())
            if (const auto usage = model::usage_of(gpu); usage.has_percent()) percents[id] = usage.percent();
    return percents;
}

struct Branch {
    std::string text;
    std::vector<Branch> children = {};

    Branch& named(const std::string& name) {
        const auto found = std::ranges::find(children, name, &Branch::text);
        return found != children.end() ? *found : children.emplace_back(Branch{name});
    }
    void draw(const std::string& indent, std::string& out) const {
        for (const auto& one : children) {
            const bool last = &one == &children.back();
            out += fmt::format("\n{}{} {}", indent, last ? "└─" : "├─", one.text);
            one.draw(indent + (last ? "   " : "│  "), out);
        }
    }
};

class TopologyTree {
 public:
    TopologyTree(const model::Node& node, const std::vector<model::Allocation>& allocs)
        : topology_(node.node_resources().processors().topology()), uses_(model::device_uses(node, allocs)) {
        root_.text = fmt::format(
            "{}: {} threads, {}", node.name(), topology_.cores_size(),
            format_bytes(static_cast<uint64_t>(node.node_resources().memory().memory_mb()) << 20));
        for (const auto& alloc : allocs)
            for (const auto& [task, assigned] : alloc.allocated_resources().tasks())
                for (const auto core : assigned.cpu().reserved_cores())
                    if (!model::client_terminal(alloc))
                        core_holders_[core] = holder_text(alloc.job_id(), task, alloc.id());
    }

    std::string text() {
        add_cores();
        add_devices();
        std::string out = root_.text;
        root_.draw("", out);
        return out;
    }

 private:
    Branch& numa_branch(uint64_t id) {
        const auto core = std::ranges::find(topology_.cores(), id, &model::NodeCore::node_id);
        auto text = fmt::format("NUMA node {}", id);
        const auto at =
            static_cast<int>(std::ranges::find(topology_.node_ids(), id) - topology_.node_ids().begin());
        if (at < topology_.memory_mb_size())
            text += ", " + format_bytes(static_cast<uint64_t>(topology_.memory_mb(at)) << 20);
        if (at < topology_.distances_size())
            text += fmt::format(", distances {}", fmt::join(topology_.distances(at).values(), " "));
        return (core == topology_.cores().end() ? root_
                                                : root_.named(fmt::format("socket {}", core->socket_id())))
            .named(text);
    }

    // Adds the CPU cores to the topology tree. Cores of the same kind that the same task uses share one line.
    void add_cores() {
        using Line = std::tuple<uint64_t, int64_t, std::string>;  // NUMA node, L3 cache, annotation
        std::map<Line, std::pair<std::vector<uint32_t>, std::set<uint64_t>>> lines;
        const bool hybrid = !std::ranges::all_of(topology_.cores(), &model::NodeCore::grade);
        for (const auto& core : topology_.cores()) {
            std::string annotation = !hybrid ? "" : core.grade() ? ", fast" : ", slow";
            if (core.disable()) annotation += ", not reservable";
            if (const auto holder = core_holders_.find(core.id()); holder != core_holders_.end())
                annotation += "  ← " + holder->second;
            auto& [ids, physical] =
                lines[{core.node_id(), core.has_l3() ? int64_t{core.l3()} : -1, annotation}];
            ids.push_back(static_cast<uint32_t>(core.id()));
            physical.insert(core.has_physical() ? core.physical() : core.id());
        }
        std::map<int64_t, size_t> caches;
        for (const auto& [line, cores] : lines) {
            const auto& [numa, l3, annotation] = line;
            auto& parent = l3 < 0 ? numa_branch(numa)
                                  : numa_branch(numa).named(fmt::format(
                                        "L3 cache {}", caches.try_emplace(l3, caches.size()).first->second));
            parent.named(fmt::format("{} {}, threads {}{}", cores.second.size(),
                                     cores.second.size() == 1 ? "core" : "cores",
                                     fingerprint::format_id_list(cores.first), annotation));
        }
    }

    static std::string use_text(const model::DeviceUse& use) {
        const auto& device = use.device();
        auto out = fmt::format("{}[{}]", use.group(), device.id());
        if (!device.locality().link_group().empty()) out += ", " + device.locality().link_group();
        if (!device.healthy()) out += ", unhealthy";
        std::vector<std::string> holders;
        for (const auto& one : use.holders())
            holders.push_back(holder_text(one.job_id(), one.task(), one.alloc_id()));
        return holders.empty() ? out : fmt::format("{}  ← {}", out, join(holders, ", "));
    }

    void add_devices() {
        std::multimap<std::string, const model::DeviceUse*> by_address;
        for (const auto& use : uses_)
            by_address.emplace(pci_address(use.device().locality().pci_bus_id()).value_or(""), &use);
        std::map<std::string, int> below_switch;
        for (const auto& pci : topology_.pci()) ++below_switch[pci.pci_switch()];
        for (const auto& pci : topology_.pci()) {
            const auto [first, last] = by_address.equal_range(pci.bus_id());
            if (pci.kind() == "other" && first == last) continue;
            Branch* parent = pci.has_numa_node() ? &numa_branch(pci.numa_node()) : &root_;
            if (!pci.pci_switch().empty() && below_switch[pci.pci_switch()] > 1)
                parent = &parent->named("PCI switch " + pci.pci_switch());
            auto& card = parent->named(
                std::string(trim(fmt::format("{} {} {}", pci.kind(), pci.bus_id(), pci.name()))));
            for (auto one = first; one != last; ++one)
                if (std::next(first) == last)
                    card.text += "  " + use_text(*one->second);
                else
                    card.named(use_text(*one->second));
            by_address.erase(first, last);
        }
        for (const auto& [address, use] : by_address) root_.named(use_text(*use));
    }

    const model::NodeTopology& topology_;
    const std::vector<model::DeviceUse> uses_;
    std::map<uint64_t, std::string> core_holders_;
    Branch root_;
};

}  // namespace

std::string topology_text(const model::Node& node, const std::vector<model::Allocation>& allocs) {
    return TopologyTree(node, allocs).text();
}

std::string device_holders_table(const model::Node& node, const std::vector<model::Allocation>& allocs,
                                 const std::set<std::string>& in_use) {
    std::vector<Row> rows = {{"Device", "Held By", "Share", "Health"}};
    for (const auto& use : model::device_uses(node, allocs)) {
        const auto& device = use.device();
        Row row = {fmt::format("{}[{}]", use.group(), device.id()),
                   in_use.contains(device.id()) ? "another namespace" : "-", "-",
                   device.healthy() ? "healthy" : "unhealthy: " + device.health_description()};
        if (use.excluded())
            row[1] = device.parent().empty() ? "(in parts)" : "(with " + device.parent() + ")";
        if (device.healthy() && !device.state().empty()) row[3] += ", " + device.state();
        if (use.holders().empty()) rows.push_back(row);
        for (const auto& one : use.holders()) {
            row[1] = holder_text(one.job_id(), one.task(), one.alloc_id());
            row[2] = share_text(one.share(), one.memory_mb(), one.enforced());
            rows.push_back(std::exchange(row, Row(row.size())));
        }
    }
    return rows.size() > 1 ? table(rows, Empty::Keep) : "";
}

std::string gpu_utilization_text(const DeviceStatsList& stats) {
    std::vector<Row> rows;
    for (const auto& [id, percent] : gpu_percents(stats)) rows.push_back({id, fmt::format("{} %", percent)});
    return rows.empty() ? "" : "\n\nGPU Utilization\n" + table(rows);
}

std::pair<std::string, std::string> gpu_usage_summary(const DeviceStatsList& stats) {
    const auto percents = gpu_percents(stats);
    double sum = 0;
    for (const auto& [id, percent] : percents) sum += static_cast<double>(percent);
    uint64_t used = 0, size = 0;
    for (const auto& group : stats)
        for (const auto& [id, gpu] : group.instance_stats()) {
            if (!model::is_accelerator(group)) continue;
            const auto usage = model::usage_of(gpu);
            used += static_cast<uint64_t>(usage.memory_mb());
            size += static_cast<uint64_t>(usage.total_memory_mb());
        }
    return {percents.empty() ? "-" : fmt::format("{:.0f}", sum / static_cast<double>(percents.size())),
            size == 0 ? "-" : format_bytes(used << 20) + "/" + format_bytes(size << 20)};
}

std::string assigned_hardware_text(const model::AllocatedTaskResources& assigned) {
    KeyValues pairs;
    if (const auto& cpu = assigned.cpu(); cpu.has_memory_node())
        pairs.emplace_back("NUMA Node", fmt::format("{}, cores {}", cpu.memory_node(),
                                                    fmt::join(cpu.reserved_cores(), ",")));
    for (const auto& devices : assigned.devices())
        for (const auto& id : devices.device_ids())
            pairs.emplace_back(
                fmt::format("{}/{}/{}[{}]", devices.vendor(), devices.type(), devices.name(), id),
                share_text(devices.share(), devices.memory_mb(), devices.enforced()));
    return pairs.empty() ? "" : key_values(pairs);
}

}  // namespace drover::cli
