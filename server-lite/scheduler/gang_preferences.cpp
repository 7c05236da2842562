// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/gang_preferences.h"

#include "base/strings.h"
#include "model/equal.h"
#include "model/job_compare.h"
#include "model/node_faults.h"
#include "model/status.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/node_cache.h"

namespace drover::server::detail {
namespace {

// Bits, of which each outweighs all lower ones.
constexpr unsigned kNvlinkDomain = 1, kModel = 2, kAdapters = 4;
constexpr size_t kNamedModelsMax = 4;

const model::RequestedDevice* gpu_request(const State& state, const model::TaskGroup& group) {
    for (const auto& task : group.tasks())
        for (const auto& device : task.resources().devices())
            if (model::requests_accelerator(device, node_cache_of(state)->accelerator_types)) return &device;
    return nullptr;
}

bool accept_same_gpus(const model::RequestedDevice& a, const model::RequestedDevice& b) {
    const auto same = [](const auto& x, const auto& y) { return model::same_message(x, y); };
    return a.name() == b.name() && std::ranges::equal(a.constraints(), b.constraints(), same);
}

bool is_steered(const model::Job& job, const model::TaskGroup& group) {
    const auto has_affinity = [](const auto& block) { return !block.affinities().empty(); };
    return has_affinity(job) || has_affinity(group) || std::ranges::any_of(group.tasks(), has_affinity) ||
           !job.spreads().empty() || !group.spreads().empty();
}

// Nodes outside any NVLink domain count as one domain: none of them is a better peer than another.
std::string nvlink_domain(const model::Node& node) {
    const auto found = node.attributes().find("gpu.nvlink_domain");
    return found == node.attributes().end() ? "" : found->second;
}

// Returns the first by name of the adapters whose port has gone down, or an empty string.
std::string_view failed_adapter(const model::Node& node) {
    std::string_view first;
    for (const auto& [key, value] : node.attributes())
        if (value == "down" && key.starts_with(model::kRdmaAdapterPrefix) && (first.empty() || key < first))
            first = key;
    return first.empty() ? first : first.substr(model::kRdmaAdapterPrefix.size());
}

std::string offered_models(const model::Node& node, const model::RequestedDevice& request) {
    const auto& devices = node.node_resources().devices();
    std::set<std::string_view> models;
    for (const auto& device : devices)
        if (model::is_accelerator(device) && (devices.size() == 1 || device_matches(request, device)) &&
            model::parent_group(node.node_resources(), device) == nullptr)
            models.insert(device.name());
    return fmt::format("{}", fmt::join(models, ","));
}

}  // namespace

GangPreferences::GangPreferences(const Work& work, const std::string& gang) : work_(work), gang_(gang) {
    int64_t largest = 0, members = 0;
    for (const auto& group : work.job->task_groups())
        if (const auto* request = group.gang() == gang ? gpu_request(work.state, group) : nullptr;
            request && group.count() > largest) {
            largest = group.count();
            request_ = request;
        }
    if (!request_) return;
    for (const auto& group : work.job->task_groups()) {
        const auto* request = group.gang() == gang ? gpu_request(work.state, group) : nullptr;
        if (!request || !accept_same_gpus(*request, *request_)) continue;
        groups_.insert(group.name());
        members += group.count();
        steered_ = steered_ || is_steered(*work.job, group);
    }
    if (members < 2) groups_.clear();
}

GangPreferences::Members GangPreferences::members() const {
    Members out;
    if (groups_.empty()) return out;
    const auto add = [&](const model::Allocation& alloc) {
        auto node = work_.state.node(alloc.node_id());
        if (node) out.nodes.emplace(node->id(), node);
        for (const auto& [name, task] : alloc.allocated_resources().tasks())
            for (const auto& device : task.devices())
                if (model::is_accelerator(device)) out.models.insert(device.name());
        return node;
    };
    std::set<std::string_view> placed;
    for (const auto& alloc : work_.out.plan.placements()) {
        if (!groups_.contains(alloc.task_group())) continue;
        placed.insert(alloc.name());
        if (auto node = add(alloc); !out.first_choice) out.first_choice = std::move(node);
    }
    std::set<std::string_view> stopped;
    for (const auto& stop : work_.out.plan.stops()) stopped.insert(stop.alloc_id());
    for (const auto& record : work_.state.job_allocs(work_.job->namespace_(), work_.job->id())) {
        const auto group = record->alloc.task_group();
        const bool leaves = record->brief.terminal() || stopped.contains(record->brief.id) ||
                            placed.contains(record->brief.name) || !record->alloc->next_allocation().empty();
        if (leaves || !groups_.contains(group)) continue;
        // An update that replaces its members one by one may be moving the gang to other GPUs.
        const bool outdated =
            record->job->version() != work_.job->version() &&
            model::group_update(*record->job, *work_.job, group) == model::GroupUpdate::Destructive;
        if (outdated) continue;
        if (auto node = add(*record->alloc)) out.staying.push_back(std::move(node));
    }
    return out;
}

unsigned GangPreferences::unmet() const {
    const auto all = members();
    unsigned out = all.models.size() > 1 ? kModel : 0;
    if (all.nodes.size() < 2) return out;
    const auto domain = nvlink_domain(*all.nodes.begin()->second);
    for (const auto& [id, node] : all.nodes) {
        if (nvlink_domain(*node) != domain) out |= kNvlinkDomain;
        if (!failed_adapter(*node).empty()) out |= kAdapters;
    }
    return out;
}

std::vector<std::string> GangPreferences::warnings() const {
    const unsigned missed = unmet();
    if (missed == 0) return {};
    const auto all = members();
    std::vector<std::string> out;
    if ((missed & kAdapters) != 0) {
        std::map<std::string_view, std::string_view> adapters;  // by node name
        for (const auto& [id, node] : all.nodes)
            if (const auto adapter = failed_adapter(*node); !adapter.empty())
                adapters[node->name()] = adapter;
        out.push_back(fmt::format(
            "Gang {:?} runs on node {:?}, whose RDMA adapter {} is down{}, so it may fail or be slow.", gang_,
            adapters.begin()->first, adapters.begin()->second,
            adapters.size() > 1 ? fmt::format(" (and on {} more like it)", adapters.size() - 1) : ""));
    }
    if ((missed & kModel) != 0) {
        std::vector<std::string> names(all.models.begin(), all.models.end());
        if (names.size() > kNamedModelsMax) {
            names.resize(kNamedModelsMax);
            names.emplace_back("others");
        }
        out.push_back(fmt::format("Gang {:?} has several GPU models ({}), so the slowest may set its pace.",
                                  gang_, join(names, ", ")));
    }
    if ((missed & kNvlinkDomain) != 0)
        out.push_back(fmt::format(
            "Gang {:?} is not within one NVLink domain, so some members communicate over the network.",
            gang_));
    return out;
}

std::vector<TopologyLevel> GangPreferences::better_levels(const std::set<std::string>& fixed,
                                                          const std::set<std::string>& avoided) const {
    const auto all = members();
    if (!all.first_choice) return {};
    auto anchors = all.staying;
    for (const auto& id : fixed) anchors.push_back(work_.state.node(id));
    // The first member got the GPUs that the job likes best, so their model goes before the others.
    const auto favourite = offered_models(*all.first_choice, *request_);

    std::vector<TopologyLevel> levels;
    const unsigned planned = unmet();
    for (const unsigned waived :
         {0U, kNvlinkDomain, kNvlinkDomain | kModel, kAdapters, kAdapters | kNvlinkDomain}) {
        if (waived >= planned || (steered_ && (waived & kModel) == 0)) continue;
        const TopologyLevel domain_of = [waived, request = request_](const model::Node& node) {
            std::optional<std::string> key;
            if ((waived & kAdapters) == 0 && !failed_adapter(node).empty()) return key;
            key = (waived & kModel) != 0 ? "" : offered_models(node, *request);
            if ((waived & kNvlinkDomain) == 0) *key += "\n" + nvlink_domain(node);
            return key;
        };
        const auto limited = [&](const auto& accepts) {
            levels.emplace_back([domain_of, accepts, &avoided](const model::Node& node) {
                auto key = domain_of(node);
                return key && accepts(*key) && !avoided.contains(node.id()) ? key : std::nullopt;
            });
        };
        if (anchors.empty()) {
            const auto is_favourite = [favourite](std::string_view key) {
                return key.substr(0, key.find('\n')) == favourite;
            };
            limited(is_favourite);
            limited(std::not_fn(is_favourite));
            continue;
        }
        const auto pinned = domain_of(*anchors[0]);
        if (pinned &&
            std::ranges::all_of(anchors, [&](const auto& node) { return domain_of(*node) == pinned; }))
            limited([pinned](std::string_view key) { return key == *pinned; });
    }
    return levels;
}

}  // namespace drover::server::detail
