// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware_offer.h"

#include "model/devices.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/scheduler/locality.h"

namespace drover::server {
namespace {

// Several MIG instances are not what one program can use as several GPUs.
bool is_last_resort(const HardwareRequest::Option& option, const Hardware::Group& group) {
    return !group.whole_cards && device_count(*option.request) > 1;
}

// Tries a NUMA node for each task that wants one, and for each such choice the devices: each request takes
// the first group that has enough left, the hardest to please first; where a later one then finds nothing, an
// earlier one tries its next group.
class HardwareSearch {
 public:
    HardwareSearch(const HardwareRequest& ask, const Hardware& hardware, const NodeUsage& usage)
        : ask_(ask),
          hardware_(hardware),
          usage_(usage),
          before_(hardware.free_parts(usage)),
          parts_(before_) {
        offer_.homes.resize(ask.tasks.size());
        offer_.devices.resize(ask.wishes.size());
        for (size_t at = 0; at < ask.wishes.size(); ++at) turns_.push_back(turn_of(at));
        if (turns_.size() > 1)
            std::ranges::stable_sort(turns_, {}, [&ask](const Turn& turn) {
                return std::pair(!picks_instances(*ask.wishes[turn.wish].options[0].request),
                                 turn.choices.size());
            });
        for (const auto& task : ask.tasks) cores_asked_ += task.cores;
        if (cores_asked_ > 0)
            for (const auto& core : hardware.cores)
                if (!usage.cores.contains(core.id)) cores_.push_back(core);
    }

    std::optional<HardwareOffer> run(std::string* lacks) {
        if (cores_asked_ <= cores_.size()) house(0);
        if (best_) return finished(std::move(*best_));
        if (!lacks) return std::nullopt;
        steps_ = 0;
        *lacks = cores_asked_ == 0 || !serve(0) ? kNoDevices
                 : cores_asked_ > cores_.size() ? "cores"
                                                : kNoNumaNode;
        return std::nullopt;
    }

 private:
    static constexpr int kStepsMax = 2000;  // far more than real jobs and nodes need
    struct Choice {
        size_t option, group;
        double share, affinity;
    };
    struct Turn {
        size_t wish;
        std::vector<Choice> choices;  // the best first
    };

    Turn turn_of(size_t wish) const {
        Turn turn{wish, {}};
        const auto& options = ask_.wishes[wish].options;
        for (size_t option = 0; option < options.size(); ++option)
            for (size_t at = 0; at < hardware_.groups.size(); ++at) {
                const auto& group = hardware_.groups[at];
                if (const auto share = share_of(options[option], *group.about, group.memory_mb))
                    turn.choices.push_back(
                        {option, at, *share, device_affinity(*options[option].request, *group.about)});
            }
        if (turn.choices.size() > 1)
            std::ranges::stable_sort(turn.choices, {}, [&](const Choice& one) {
                const auto& group = hardware_.groups[one.group];
                return std::tuple(one.option, -one.affinity, is_last_resort(options[one.option], group),
                                  group.memory_mb);
            });
        return turn;
    }

    // What is left on a NUMA node beside the tasks that this search has put there.
    bool has_room(int numa, size_t task) const {
        size_t cores = 0;
        int64_t memory_mb = 0;
        for (size_t i = 0; i <= task; ++i) {
            if (i < task && offer_.homes[i].numa != numa) continue;
            cores += ask_.tasks[i].cores;
            memory_mb += ask_.tasks[i].about->resources().memory_mb();
        }
        return cores <= static_cast<size_t>(std::ranges::count(cores_, numa, &Hardware::Core::numa)) &&
               hardware_.has_memory(numa, memory_mb, usage_);
    }

    void house(size_t task) {
        if (++steps_ > kStepsMax || (best_ && best_->otherwise == 0 && best_->scattered == 0)) return;
        if (task == ask_.tasks.size()) return try_devices();
        const auto wish = ask_.tasks[task].numa;
        if (wish == HardwareRequest::Numa::None) return house(task + 1);
        auto nodes = hardware_.numa_nodes;  // the fullest first
        std::ranges::stable_sort(nodes, {}, [this](const auto& node) {
            return std::ranges::count(cores_, node.id, &Hardware::Core::numa);
        });
        for (const auto& node : nodes) {
            if (!has_room(node.id, task)) continue;
            offer_.homes[task].numa = node.id;
            house(task + 1);
        }
        offer_.homes[task].numa = Hardware::kUnknown;
        if (wish == HardwareRequest::Numa::Require) return;
        ++offer_.scattered;
        house(task + 1);
        --offer_.scattered;
    }

    void try_devices() {
        offer_.otherwise = 0;
        offer_.matched = offer_.locality = 0;
        if (serve(0) && (!best_ || std::pair(offer_.otherwise, offer_.scattered) <
                                       std::pair(best_->otherwise, best_->scattered)))
            best_ = offer_;
        parts_ = before_;
    }

    bool serve(size_t next) {
        if (next == turns_.size()) return true;
        const auto& wish = ask_.wishes[turns_[next].wish];
        const int numa = wish.near_cores ? offer_.homes[wish.task].numa : Hardware::kUnknown;
        for (const auto& choice : turns_[next].choices) {
            if (++steps_ > kStepsMax) return false;
            const auto& request = *wish.options[choice.option].request;
            const auto& group = hardware_.groups[choice.group];
            const int64_t parts = device_parts(choice.share);
            std::vector<size_t> places;
            for (size_t at = group.first; at < group.end; ++at) {
                const auto& device = hardware_.devices[at];
                if (parts_[at] >= parts && (numa == Hardware::kUnknown || device.numa == numa) &&
                    instance_matches(request, *group.about, device.about->id()))
                    places.push_back(at);
            }
            if (places.size() < device_count(request)) continue;
            const double locality = choose_devices(hardware_, parts_, places, device_count(request));
            for (const size_t at : places) parts_[at] -= parts;
            if (serve(next + 1)) {
                offer_.devices[turns_[next].wish] = {choice.option, choice.group, std::move(places),
                                                     choice.share};
                offer_.otherwise += choice.option;
                offer_.matched += choice.affinity;
                offer_.locality += locality / static_cast<double>(turns_.size());
                return true;
            }
            for (const size_t at : places) parts_[at] += parts;
        }
        return false;
    }

    double packing(const HardwareRequest::Option& option, const HardwareOffer::Devices& given) const {
        const auto& group = hardware_.groups[given.group];
        int64_t all = 0, free = 0;
        for (size_t at = group.first; at < group.end; ++at) {
            all += hardware_.devices[at].about->healthy() ? kDeviceParts : 0;
            free += before_[at];
        }
        const int64_t left = free - device_parts(given.share) * std::ssize(given.places);
        double out = 0.5 * (1 - static_cast<double>(left) / static_cast<double>(std::max<int64_t>(1, all)));
        if (group.whole_cards && free == all && left >= kDeviceParts) out -= 1;
        if (given.share > 0 && before_[given.places[0]] == kDeviceParts)
            out -= 0.5;  // nobody can have all of it now
        if (is_last_resort(option, group)) out -= 5;
        // This weighs more than the first two. A job with affinities has said by itself which devices it
        // likes.
        if (given.share == 0 && option.smallest_mb > 0 && group.memory_mb > option.smallest_mb &&
            option.request->affinities().empty())
            out -= 3 * (1 - static_cast<double>(option.smallest_mb) / static_cast<double>(group.memory_mb));
        return out;
    }

    HardwareOffer finished(HardwareOffer offer) {
        for (size_t i = 0; i < offer.devices.size(); ++i) {
            const auto& given = offer.devices[i];
            offer.packing += packing(ask_.wishes[i].options[given.option], given) /
                             static_cast<double>(offer.devices.size());
            if (!given.places.empty())
                offer.homes[ask_.wishes[i].task].near = hardware_.devices[given.places[0]].numa;
        }
        return offer;
    }

    const HardwareRequest& ask_;
    const Hardware& hardware_;
    const NodeUsage& usage_;
    const std::vector<int64_t> before_;
    std::vector<int64_t> parts_;
    std::vector<Hardware::Core> cores_;  // free
    size_t cores_asked_ = 0;
    std::vector<Turn> turns_;
    HardwareOffer offer_;
    std::optional<HardwareOffer> best_;
    int steps_ = 0;
};

}  // namespace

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
            auto& wish = out.wishes.emplace_back(Wish{
                out.tasks.size(), std::ranges::count(numa.devices(), request.name()) > 0, {option(request)}});
            for (const auto& other : request.otherwise()) wish.options.push_back(option(other));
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
    for (auto& task : out.tasks) task = {task.about, 0, Numa::None};
    return out;
}

std::optional<double> share_of(const HardwareRequest::Option& option, const model::NodeDeviceResource& group,
                               int64_t memory_mb) {
    if (!device_matches(*option.request, group)) return std::nullopt;
    const auto& sharing = group.sharing();
    const int64_t replicas = std::max<int64_t>(1, sharing.replicas());
    const int64_t has = sharing.memory_mb() > 0 ? sharing.memory_mb() : memory_mb;
    if (option.memory_mb > has) return std::nullopt;
    auto [part, whole] = std::pair<int64_t, int64_t>(1, replicas);
    if (option.memory_mb > 0 && sharing.memory_mb() > 0)
        std::tie(part, whole) = std::pair(option.memory_mb, has);
    else if (option.memory_mb > 0)
        part = (option.memory_mb * replicas + has - 1) / has;  // as many replicas as that memory is
    return part == whole ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

std::optional<HardwareOffer> offer_hardware(const HardwareRequest& ask, const Hardware& hardware,
                                            const NodeUsage& usage, std::string* lacks) {
    return HardwareSearch(ask, hardware, usage).run(lacks);
}

void HardwareOffer::put(const HardwareRequest& ask, const Hardware& hardware, const NodeUsage& usage,
                        model::AllocatedResources& out) const {
    auto free = hardware.cores;
    std::erase_if(free, [&usage](const auto& core) { return usage.cores.contains(core.id); });
    // Those that are bound to a NUMA node first: the others can have whatever is left.
    for (const bool bound : {true, false})
        for (size_t task = 0; task < ask.tasks.size(); ++task) {
            const auto& home = homes[task];
            if (ask.tasks[task].cores == 0 || (home.numa != Hardware::kUnknown) != bound) continue;
            const auto ids =
                choose_cores(hardware, free, ask.tasks[task].cores, bound ? home.numa : home.near);
            std::erase_if(free,
                          [&ids](const auto& core) { return std::ranges::binary_search(ids, core.id); });
            auto& cpu = *(*out.mutable_tasks())[ask.tasks[task].about->name()].mutable_cpu();
            cpu.mutable_reserved_cores()->Assign(ids.begin(), ids.end());
            if (bound) cpu.set_memory_node(static_cast<uint32_t>(home.numa));
        }
    for (size_t i = 0; i < devices.size(); ++i) {
        const auto& group = *hardware.groups[devices[i].group].about;
        auto& given = *(*out.mutable_tasks())[ask.tasks[ask.wishes[i].task].about->name()].add_devices();
        given.set_vendor(group.vendor());
        given.set_type(group.type());
        given.set_name(group.name());
        for (const size_t at : devices[i].places) {
            given.add_device_ids(hardware.devices[at].about->id());
            given.add_cards(hardware.devices[at].about->locality().pci_bus_id());
        }
        if (devices[i].share == 0) continue;
        given.set_share(devices[i].share);
        constexpr double kRoundingError = 1e-6;
        given.set_memory_mb(static_cast<int64_t>(
            devices[i].share * static_cast<double>(group.sharing().memory_mb()) + kRoundingError));
        given.set_enforced(group.sharing().enforced());
    }
}

}  // namespace drover::server
