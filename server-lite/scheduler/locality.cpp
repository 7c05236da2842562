// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/locality.h"

namespace drover::server {
namespace {

// Groups `items` by `place(item)`, and removes all but the cheapest group that has at least `count` items.
// `cost` is called with a group's first item and its size. Returns false, without changes, if no group is
// large enough.
template <class T, class Place, class Cost>
bool narrow(std::vector<T>& items, size_t count, const Place& place, const Cost& cost) {
    std::optional<std::pair<decltype(cost(items[0], count)), int64_t>> best;
    std::vector<int64_t> seen;
    for (const auto& item : items) {
        const int64_t here = place(item);
        if (here == Hardware::kUnknown || std::ranges::count(seen, here) > 0) continue;
        seen.push_back(here);
        const auto there = static_cast<size_t>(std::ranges::count(items, here, place));
        if (there >= count && (!best || cost(item, there) < best->first))
            best.emplace(cost(item, there), here);
    }
    if (best) std::erase_if(items, [&](const T& item) { return place(item) != best->second; });
    return best.has_value();
}

}  // namespace

std::vector<uint32_t> choose_cores(const Hardware& hardware, std::vector<Hardware::Core> free, size_t count,
                                   int near) {
    using Core = Hardware::Core;
    const auto keep_if_enough = [&](const auto& wanted) {
        if (static_cast<size_t>(std::ranges::count_if(free, wanted)) >= count)
            std::erase_if(free, std::not_fn(wanted));
    };
    std::map<uint32_t, size_t> threads, free_threads;  // Hardware thread counts, keyed by physical core.
    for (const auto& core : hardware.cores) ++threads[core.physical];
    for (const auto& core : free) ++free_threads[core.physical];
    const auto is_whole = [&](const Core& core) {
        return free_threads[core.physical] == threads[core.physical];
    };
    keep_if_enough([near](const Core& core) { return core.numa == near; });
    keep_if_enough([](const Core& core) { return core.fast; });
    keep_if_enough(is_whole);
    const auto fewest = [](const Core&, size_t there) { return there; };
    if (!narrow(
            free, count, [](const Core& core) { return core.l3; }, fewest))
        narrow(
            free, count, [](const Core& core) { return core.numa; }, fewest);
    std::ranges::stable_sort(free, {}, [&](const Core& core) {
        return std::tuple(!core.fast, !is_whole(core), core.numa, core.l3, core.physical);
    });
    std::vector<uint32_t> out;
    for (size_t i = 0; i < count; ++i) out.push_back(free[i].id);
    std::ranges::sort(out);
    return out;
}

double choose_devices(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                      std::vector<size_t>& candidates, size_t count) {
    using Device = Hardware::Device;
    using Tie = int Device::*;
    // For each candidate: how many candidates share its link group, NUMA node and PCI switch.
    std::vector<std::array<int, 3>> peers(hardware.devices.size());
    constexpr std::array<Tie, 3> kTies{&Device::link, &Device::numa, &Device::pci_switch};
    for (const size_t one : candidates)
        for (size_t tie = 0; tie < kTies.size(); ++tie)
            if (const int place = hardware.devices[one].*kTies[tie]; place != Hardware::kUnknown)
                for (const size_t other : candidates)
                    peers[one][tie] += hardware.devices[other].*kTies[tie] == place;
    if (count == 1) {
        candidates = {std::ranges::min(candidates, {},
                                       [&](size_t at) { return std::pair(free_parts[at], peers[at]); })};
        return 1;
    }
    const auto on_one = [&](Tie tie, Tie and_tie) {
        const auto place = [&](size_t at) -> int64_t {
            const int64_t a = hardware.devices[at].*tie, b = hardware.devices[at].*and_tie;
            return a == Hardware::kUnknown || b == Hardware::kUnknown ? Hardware::kUnknown : a << 32 | b;
        };
        return narrow(candidates, count, place,
                      [&](size_t at, size_t there) { return std::pair(there, peers[at]); });
    };
    double quality = 0;
    if (on_one(&Device::link, &Device::pci_switch) || on_one(&Device::link, &Device::numa))
        quality = 1;
    else if (on_one(&Device::link, &Device::link))
        quality = 0.9;
    else if (on_one(&Device::pci_switch, &Device::pci_switch))
        quality = 0.6;
    else if (on_one(&Device::numa, &Device::numa))
        quality = 0.4;
    // Among the remaining candidates, span as few topology domains as possible.
    std::ranges::stable_sort(candidates, {}, [&](size_t at) {
        const auto& device = hardware.devices[at];
        return std::tuple(free_parts[at], -peers[at][0], device.link, -peers[at][1], device.numa,
                          -peers[at][2], device.pci_switch);
    });
    candidates.resize(count);
    std::ranges::sort(candidates);
    return quality;
}

}  // namespace drover::server
