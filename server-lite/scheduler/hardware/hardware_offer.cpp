// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/hardware_offer.h"

#include "model/devices.h"
#include "model/shortages.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/locality.h"

namespace drover::server {
namespace {

// MIG instances are the last resort for a multi-GPU request, because a program cannot use several of them as
// it would use several GPUs. A request that states no size or preference also means a card.
bool is_last_resort(const HardwareRequest::Option& option, const Hardware::Group& group) {
    return !group.whole_cards &&
           (device_count(*option.request) > 1 ||
            (group.accelerator && option.memory_mb == 0 && option.request->affinities().empty()));
}

// A quick test that rules out most nodes of a busy cluster without a search.
bool has_enough_devices(const HardwareRequest::DeviceRequest& request, const Hardware& hardware,
                        const std::vector<int64_t>& free_parts) {
    for (const auto& option : request.options)
        for (const auto& group : hardware.groups) {
            const auto share = option.share_in(group);
            if (!share) continue;
            const int64_t parts = device_parts(*share);
            size_t free = 0;
            for (size_t at = group.first; at < group.end; ++at) free += free_parts[at] >= parts;
            if (free >= device_count(*option.request)) return true;
        }
    return false;
}

// A backtracking search. It tries each NUMA node for each task that wants one, and then assigns devices: the
// most constrained request goes first, and each takes the first group with enough free devices. Once
// everything fits, it tries to move the devices of each task closer together.
class HardwareSearch {
 public:
    HardwareSearch(const HardwareRequest& ask, const Hardware& hardware, const NodeUsage& usage,
                   std::vector<int64_t> free_parts, const RemainderCost& cost)
        : ask_(ask),
          hardware_(hardware),
          usage_(usage),
          cost_(cost),
          before_(std::move(free_parts)),
          parts_(before_) {
        offer_.bindings.resize(ask.tasks.size());
        offer_.devices.resize(ask.device_requests.size());
        for (size_t at = 0; at < ask.device_requests.size(); ++at) order_.push_back(step_for(at));
        if (order_.size() > 1)
            std::ranges::stable_sort(order_, {}, [&](const Step& step) {
                const bool gpu = !step.choices.empty() && hardware.groups[step.choices[0].group].accelerator;
                const auto& request = ask.device_requests[step.device_request];
                return std::tuple(!picks_instances(*request.options[0].request),
                                  !hardware.restricts_to_cdi(*ask.tasks[request.task].info),
                                  step.choices.size(), !gpu);
            });
        for (const auto& task : ask.tasks) cores_needed_ += task.cores;
        if (cores_needed_ > 0)
            for (const auto& core : hardware.cores)
                if (!usage.cores.contains(core.id)) cores_.push_back(core);
    }

    std::optional<HardwareOffer> run(std::string* lacks) {
        if (cores_needed_ <= cores_.size()) bind_numa(0);
        steps_ = 0;
        if (best_) {
            for (size_t task = 0; task < ask_.tasks.size(); ++task)
                if (ask_.tasks[task].info->resources().devices_size() > 1) gather(task);
            return finished(std::move(*best_));
        }
        if (!lacks) return std::nullopt;
        *lacks = cores_needed_ == 0 || !assign_devices(0) ? model::kNoDevicesLabel
                 : cores_needed_ > cores_.size()          ? "cores"
                                                          : kNoNumaNode;
        return std::nullopt;
    }

 private:
    static constexpr int kStepsMax = 2000;  // search limit; far more than real jobs and nodes need
    static constexpr double kResettingLocality = -1;
    struct Choice {
        size_t option, group;
        double share, affinity;
    };
    struct Step {
        size_t device_request;
        std::vector<Choice> choices;  // best first
    };

    Step step_for(size_t device_request) const {
        Step step{device_request, {}};
        const auto& options = ask_.device_requests[device_request].options;
        for (size_t option = 0; option < options.size(); ++option)
            for (size_t at = 0; at < hardware_.groups.size(); ++at) {
                const auto& group = hardware_.groups[at];
                if (const auto share = options[option].share_in(group))
                    step.choices.push_back(
                        {option, at, *share, device_affinity(*options[option].request, *group.info)});
            }
        if (step.choices.size() > 1)
            std::ranges::stable_sort(step.choices, {}, [&](const Choice& one) {
                const auto& group = hardware_.groups[one.group];
                return std::tuple(one.option, -one.affinity, is_last_resort(options[one.option], group),
                                  group.memory_mb);
            });
        return step;
    }

    // Whether the task fits on the NUMA node, together with the tasks already assigned to it.
    bool fits_numa_node(int numa, size_t task) const {
        size_t cores = 0;
        int64_t memory_mb = 0;
        for (size_t i = 0; i <= task; ++i) {
            if (i < task && offer_.bindings[i].numa != numa) continue;
            cores += ask_.tasks[i].cores;
            memory_mb += ask_.tasks[i].info->resources().memory_mb();
        }
        return cores <= static_cast<size_t>(std::ranges::count(cores_, numa, &Hardware::Core::numa)) &&
               hardware_.has_memory(numa, memory_mb, usage_);
    }

    void bind_numa(size_t task) {
        if (++steps_ > kStepsMax || (best_ && best_->otherwise == 0 && best_->scattered == 0)) return;
        if (task == ask_.tasks.size()) {
            try_devices();
            return;
        }
        const auto device_request = ask_.tasks[task].numa;
        if (device_request == HardwareRequest::Numa::None) return bind_numa(task + 1);
        auto nodes = hardware_.numa_nodes;  // try the NUMA node with the fewest free cores first
        std::ranges::stable_sort(nodes, {}, [this](const auto& node) {
            return std::ranges::count(cores_, node.id, &Hardware::Core::numa);
        });
        for (const auto& node : nodes) {
            if (!fits_numa_node(node.id, task)) continue;
            offer_.bindings[task].numa = node.id;
            bind_numa(task + 1);
        }
        offer_.bindings[task].numa = Hardware::kUnknown;
        if (device_request == HardwareRequest::Numa::Require) return;
        ++offer_.scattered;
        bind_numa(task + 1);
        --offer_.scattered;
    }

    // Returns true if the result is the best so far.
    bool try_devices() {
        const auto rank = [](const HardwareOffer& offer) {
            return std::tuple(offer.otherwise, offer.scattered, -offer.matched, -offer.locality);
        };
        offer_.otherwise = 0;
        offer_.matched = offer_.locality = 0;
        const bool better = assign_devices(0) && (!best_ || rank(offer_) < rank(*best_));
        if (better) best_ = offer_;
        parts_ = before_;
        return better;
    }

    // Repeats the assignment with the task's devices drawn to each other, and then to each PCI switch and
    // NUMA node, because the best GPUs by themselves may have no free adapter nearby.
    void gather(size_t task) {
        offer_ = *best_;
        domains_.resize(ask_.tasks.size());
        const auto attempt = [&](const DeviceDomain& domain) {
            if (best_->locality >= 1) return;
            const auto previous = std::exchange(domains_[task], domain);
            if (!try_devices()) domains_[task] = previous;
        };
        attempt({});
        if (best_->locality < 1)
            for (const auto& domain : mixed_domains(hardware_, before_)) attempt(domain);
    }

    // Keeps the candidates on which a share of `parts` costs the least.
    void keep_cheapest(std::vector<size_t>& candidates, int64_t parts) {
        constexpr double kTolerance = 1e-6;
        std::ranges::sort(candidates, {}, [this](size_t at) { return std::pair(parts_[at], at); });
        if (parts_[candidates.front()] == parts_[candidates.back()]) return;
        double lowest = std::numeric_limits<double>::infinity();
        int64_t best = 0, previous = 0;
        for (const size_t at : candidates) {
            if (std::exchange(previous, parts_[at]) == parts_[at]) continue;
            parts_[at] -= parts;
            const double cost = cost_(parts_);
            parts_[at] += parts;
            if (cost < lowest - kTolerance) std::tie(lowest, best) = std::pair(cost, parts_[at]);
        }
        std::erase_if(candidates, [&](size_t at) { return parts_[at] != best; });
    }

    bool needed_after(size_t step, size_t group) const {
        return std::ranges::any_of(std::span(order_).subspan(step + 1), [group](const Step& later) {
            return std::ranges::count(later.choices, group, &Choice::group) > 0;
        });
    }

    // Reduces `candidates` to `count` devices, and returns their locality score.
    double pick(size_t step, const Choice& choice, std::vector<size_t>& candidates, size_t count) {
        const size_t task = ask_.device_requests[order_[step].device_request].task;
        std::vector<size_t> others;  // the devices of the task's earlier blocks
        for (const auto& earlier : std::span(order_).first(step))
            if (ask_.device_requests[earlier.device_request].task == task)
                std::ranges::copy(offer_.devices[earlier.device_request].indexes, std::back_inserter(others));
        const bool gathers = !domains_.empty() && domains_[task],
                   gpu = hardware_.groups[choice.group].accelerator;
        if (gathers) prefer_domain(hardware_, *domains_[task], candidates, count);
        // The cheapest GPU may be one that a later request needs. The fullest leaves that request the most.
        if (cost_ && gpu && choice.share > 0 && count == 1 && !needed_after(step, choice.group))
            keep_cheapest(candidates, device_parts(choice.share));
        if (others.empty()) return choose_devices(hardware_, parts_, candidates, count);
        if (gpu && count > 1) {
            const double among = choose_devices(hardware_, parts_, candidates, count);
            return (among + device_proximity(hardware_, candidates, others)) / 2;
        }
        if (gathers)
            choose_devices_near(hardware_, parts_, others, candidates, count);
        else
            choose_devices(hardware_, parts_, candidates, count);
        return (1 + device_proximity(hardware_, candidates, others)) / 2;
    }

    bool assign_devices(size_t next) {
        if (next == order_.size()) return true;
        const auto& device_request = ask_.device_requests[order_[next].device_request];
        const int numa =
            device_request.near_cores ? offer_.bindings[device_request.task].numa : Hardware::kUnknown;
        const bool needs_cdi = hardware_.restricts_to_cdi(*ask_.tasks[device_request.task].info);
        for (const auto& choice : order_[next].choices) {
            if (++steps_ > kStepsMax) return false;
            const auto& request = *device_request.options[choice.option].request;
            const auto& group = hardware_.groups[choice.group];
            const int64_t parts = device_parts(choice.share);
            const bool by_id = picks_instances(request);
            std::vector<size_t> indexes;
            indexes.reserve(group.end - group.first);
            for (size_t at = group.first; at < group.end; ++at) {
                const auto& device = hardware_.devices[at];
                if (parts_[at] >= parts && (numa == Hardware::kUnknown || device.numa == numa) &&
                    !(needs_cdi && device.lacks_cdi) &&
                    (!by_id || instance_matches(request, *group.info, device.info->id())))
                    indexes.push_back(at);
            }
            if (assign_from(next, choice, std::move(indexes))) return true;
        }
        return false;
    }

    // Gives the step some of the candidates in `indexes`, and assigns the later steps.
    bool assign_from(size_t step, const Choice& choice, std::vector<size_t> indexes) {
        const auto& option = ask_.device_requests[order_[step].device_request].options[choice.option];
        const auto& group = hardware_.groups[choice.group];
        const int64_t parts = device_parts(choice.share);
        const bool has_other_sets = group.valid_sets && needed_after(step, choice.group);
        const auto candidates = has_other_sets ? indexes : std::vector<size_t>();
        if (!keep_eligible_devices(hardware_, group, parts_, indexes, device_count(*option.request)))
            return false;
        double locality = pick(step, choice, indexes, device_count(*option.request));
        if (is_last_resort(option, group)) locality = indexes.size() > 1 ? -5 : -1.5;
        if (std::ranges::any_of(indexes, [&](size_t at) { return hardware_.devices[at].resetting; }))
            locality = std::min(locality, kResettingLocality);
        auto& given = offer_.devices[order_[step].device_request];
        given = {choice.option, choice.group, std::move(indexes), choice.share};
        const auto with_relatives = hardware_.has_relatives ? parts_ : std::vector<int64_t>();
        for (const size_t at : given.indexes) hardware_.take(at, parts, parts_);
        if (assign_devices(step + 1)) {
            offer_.otherwise += choice.option;
            offer_.matched += choice.affinity;
            offer_.locality += locality / static_cast<double>(order_.size());
            return true;
        }
        for (const size_t at : given.indexes) parts_[at] += parts;
        if (hardware_.has_relatives) parts_ = with_relatives;
        if (!has_other_sets) return false;
        // Every other valid set lacks a device of this one.
        for (const size_t omitted : std::exchange(given.indexes, {})) {
            auto rest = candidates;
            std::erase(rest, omitted);
            if (++steps_ <= kStepsMax && assign_from(step, choice, std::move(rest))) return true;
        }
        return false;
    }

    double packing(const HardwareRequest::Option& option, const HardwareOffer::Devices& given) const {
        const auto& group = hardware_.groups[given.group];
        int64_t all = 0, free = 0;
        for (size_t at = group.first; at < group.end; ++at) {
            all += hardware_.devices[at].usable ? kDeviceParts : 0;
            free += before_[at];
        }
        const int64_t left = free - device_parts(given.share) * std::ssize(given.indexes);
        double out = 0.5 * (1 - static_cast<double>(left) / static_cast<double>(std::max<int64_t>(1, all)));
        if (group.whole_cards && free == all && left >= kDeviceParts) out -= 1;
        if (given.share > 0 && before_[given.indexes[0]] == kDeviceParts)
            out -= 0.5;  // penalize taking a share of a device that is still completely free
        const auto divides_parent = [&](size_t at) {
            const auto& relatives = hardware_.devices[at].relatives;
            return !relatives.empty() && before_[relatives[0]] == kDeviceParts;
        };
        // A quota counts a part as a fraction, but its parent is lost to other teams as a whole.
        if (group.parents != nullptr && std::ranges::any_of(given.indexes, divides_parent)) out -= 3;
        // Penalize taking a larger device than needed, unless the job states a preference through affinities.
        // This penalty outweighs the bin-packing terms above.
        if (given.share == 0 && option.smallest_mb > 0 && group.memory_mb > option.smallest_mb &&
            option.request->affinities().empty())
            out -= 3 * (1 - static_cast<double>(option.smallest_mb) / static_cast<double>(group.memory_mb));
        return out;
    }

    HardwareOffer finished(HardwareOffer offer) {
        for (size_t i = 0; i < offer.devices.size(); ++i) {
            const auto& given = offer.devices[i];
            offer.packing += packing(ask_.device_requests[i].options[given.option], given) /
                             static_cast<double>(offer.devices.size());
            if (!given.indexes.empty())
                offer.bindings[ask_.device_requests[i].task].near = hardware_.devices[given.indexes[0]].numa;
            for (const size_t at : given.indexes) hardware_.take(at, device_parts(given.share), parts_);
        }
        offer.free_before = std::move(before_);
        offer.free_after = std::move(parts_);
        return offer;
    }

    const HardwareRequest& ask_;
    const Hardware& hardware_;
    const NodeUsage& usage_;
    const RemainderCost& cost_;
    std::vector<int64_t> before_;
    std::vector<int64_t> parts_;
    std::vector<Hardware::Core> cores_;  // the free cores
    size_t cores_needed_ = 0;
    std::vector<Step> order_;
    std::vector<std::optional<DeviceDomain>> domains_;  // per task; set by gather()
    HardwareOffer offer_;
    std::optional<HardwareOffer> best_;
    int steps_ = 0;
};

// Returns how many of an unbound task's cores should be on each NUMA node: as large a part as of its GPUs.
std::map<int, size_t> cores_by_numa_node(const HardwareOffer& offer, const HardwareRequest& ask,
                                         const Hardware& hardware, size_t task) {
    std::map<int, size_t> counts;
    size_t gpus = 0, cores = ask.tasks[task].cores;
    for (size_t i = 0; i < offer.devices.size(); ++i) {
        if (ask.device_requests[i].task != task || !hardware.groups[offer.devices[i].group].accelerator)
            continue;
        for (const size_t at : offer.devices[i].indexes) ++counts[hardware.devices[at].numa];
        gpus += offer.devices[i].indexes.size();
    }
    if (gpus == 0) return {{offer.bindings[task].near, cores}};
    for (auto& [numa, count] : counts) {
        const size_t part = (cores * count + gpus - 1) / gpus;
        gpus -= std::exchange(count, part);
        cores -= part;
    }
    std::erase_if(counts, [](const auto& entry) { return entry.second == 0; });
    return counts;
}

void record_device_model(const Hardware& hardware, const HardwareOffer::Devices& chosen,
                         model::AllocatedDeviceResource& given) {
    const auto& group = *hardware.groups[chosen.group].info;
    given.set_plugin(group.plugin());
    given.set_device_class(group.device_class());
    const auto is_whole = [&](size_t at) { return hardware.devices[at].info->parent().empty(); };
    if (std::ranges::all_of(chosen.indexes, is_whole)) return;
    for (const size_t at : chosen.indexes) given.add_parents(hardware.devices[at].info->parent());
}

}  // namespace

std::optional<double> HardwareRequest::Option::share_in(const Hardware::Group& group) const {
    if (const auto known = shares.find(group.model_hash); known != shares.end()) return known->second;
    const auto share = share_of(*this, *group.info, group.memory_mb, group.parents);
    if (!picks_instances(*request)) shares.emplace(group.model_hash, share);
    return share;
}

std::vector<int64_t> HardwareRequest::free_parts(const Hardware& hardware, const NodeUsage& usage) const {
    auto parts = hardware.free_parts(usage);
    for (const auto& [key, held] : usage.devices)
        if (const auto at = held.admits(tenant) ? std::nullopt : hardware.find(key, held);
            at && !hardware.devices[*at].shared_between_namespaces)
            parts[*at] = 0;
    if (!only_gpus_of) return parts;
    for (const auto& group : hardware.groups)
        for (size_t at = group.first; group.accelerator && at < group.end; ++at)
            if (!only_gpus_of->shares(hardware.devices[at].cluster_key)) parts[at] = 0;
    return parts;
}

HardwareRequest HardwareRequest::of(const model::TaskGroup& group) {
    HardwareRequest out;
    const auto option = [](const model::RequestedDevice& request) {
        return Option{&request, model::size_in_mib(request.memory()).value_or(0)};
    };
    for (const auto& task : group.tasks()) {
        const auto& resources = task.resources();
        if (resources.cores() <= 0 && resources.devices().empty()) continue;
        const auto& numa = resources.numa();
        for (const auto& request : resources.devices()) {
            auto& device_request = out.device_requests.emplace_back(DeviceRequest{
                out.tasks.size(), std::ranges::count(numa.devices(), request.name()) > 0, {option(request)}});
            for (const auto& other : request.otherwise()) device_request.options.push_back(option(other));
        }
        out.tasks.push_back({&task, static_cast<size_t>(std::max<int64_t>(0, resources.cores())),
                             numa.affinity() == "require"  ? Numa::Require
                             : numa.affinity() == "prefer" ? Numa::Prefer
                                                           : Numa::None});
    }
    return out;
}

HardwareRequest HardwareRequest::devices_of(const model::TaskGroup& group) {
    auto out = of(group);
    for (auto& task : out.tasks) task = {task.info, 0, Numa::None};
    return out;
}

std::optional<double> share_of(const HardwareRequest::Option& option, const model::NodeDeviceResource& group,
                               int64_t memory_mb, const model::NodeDeviceResource* parents) {
    if (!device_matches(*option.request, group)) return std::nullopt;
    const bool is_plain = option.memory_mb == 0 && option.request->affinities().empty();
    if (parents != nullptr && is_plain && device_matches(*option.request, *parents)) return std::nullopt;
    if (option.request->has_config() && group.config_schema().empty()) return std::nullopt;
    const auto& sharing = group.sharing();
    const int64_t replicas = std::max<int64_t>(1, sharing.replicas());
    const int64_t has = sharing.memory_mb() > 0 ? sharing.memory_mb() : memory_mb;
    if (option.memory_mb > has) return std::nullopt;
    if (option.avoids_mps && sharing.enforced() && group.vendor() == "nvidia") return 0;
    auto [part, whole] = std::pair<int64_t, int64_t>(1, replicas);
    if (option.memory_mb > 0 && sharing.memory_mb() > 0)
        std::tie(part, whole) = std::pair(option.memory_mb, has);
    else if (option.memory_mb > 0)
        // The device is shared in `replicas` equal parts. Take enough of them to cover the requested memory.
        part = (option.memory_mb * replicas + has - 1) / has;
    return part == whole ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

std::optional<HardwareOffer> offer_hardware(const HardwareRequest& ask, const Hardware& hardware,
                                            const NodeUsage& usage, std::string* lacks,
                                            const RemainderCost& cost) {
    auto free_parts = ask.free_parts(hardware, usage);
    for (const auto& request : ask.device_requests) {
        if (has_enough_devices(request, hardware, free_parts)) continue;
        if (lacks) *lacks = model::kNoDevicesLabel;
        return std::nullopt;
    }
    return HardwareSearch(ask, hardware, usage, std::move(free_parts), cost).run(lacks);
}

void HardwareOffer::put(const HardwareRequest& ask, const Hardware& hardware, const NodeUsage& usage,
                        model::AllocatedResources& out) const {
    auto free = hardware.cores;
    std::erase_if(free, [&usage](const auto& core) { return usage.cores.contains(core.id); });
    // Serve NUMA-bound tasks first, since the others can use any remaining cores.
    for (const bool bound : {true, false})
        for (size_t task = 0; task < ask.tasks.size(); ++task) {
            const auto& binding = bindings[task];
            if (ask.tasks[task].cores == 0 || (binding.numa != Hardware::kUnknown) != bound) continue;
            std::set<uint32_t> ids;
            const auto counts = bound ? std::map<int, size_t>{{binding.numa, ask.tasks[task].cores}}
                                      : cores_by_numa_node(*this, ask, hardware, task);
            for (const auto& [numa, count] : counts) {
                for (const uint32_t id : choose_cores(hardware, free, count, numa)) ids.insert(id);
                std::erase_if(free, [&ids](const auto& core) { return ids.contains(core.id); });
            }
            auto& cpu = *(*out.mutable_tasks())[ask.tasks[task].info->name()].mutable_cpu();
            cpu.mutable_reserved_cores()->Assign(ids.begin(), ids.end());
            if (bound) cpu.set_memory_node(static_cast<uint32_t>(binding.numa));
        }
    for (size_t i = 0; i < devices.size(); ++i) {
        const auto& group = *hardware.groups[devices[i].group].info;
        auto& given =
            *(*out.mutable_tasks())[ask.tasks[ask.device_requests[i].task].info->name()].add_devices();
        given.set_vendor(group.vendor());
        given.set_type(group.type());
        given.set_name(group.name());
        for (const size_t at : devices[i].indexes) {
            given.add_device_ids(hardware.devices[at].info->id());
            given.add_cards(hardware.devices[at].info->locality().pci_bus_id());
        }
        if (ask.records_device_model) record_device_model(hardware, devices[i], given);
        if (const auto& request = *ask.device_requests[i].options[devices[i].option].request;
            request.has_config())
            *given.mutable_config() = request.config();
        if (devices[i].share == 0) continue;
        given.set_share(devices[i].share);
        constexpr double kRoundingError = 1e-6;
        given.set_memory_mb(static_cast<int64_t>(
            devices[i].share * static_cast<double>(group.sharing().memory_mb()) + kRoundingError));
        given.set_enforced(group.sharing().enforced());
    }
}

}  // namespace drover::server
