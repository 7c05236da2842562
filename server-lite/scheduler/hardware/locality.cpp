// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/locality.h"

#include <cmath>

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

constexpr double kLinkedLocality = 0.9, kSwitchLocality = 0.6, kNumaLocality = 0.4;

bool same_place(const Hardware& hardware, int Hardware::Device::*level, size_t a, size_t b) {
    const int place = hardware.devices[a].*level;
    return place != Hardware::kUnknown && place == hardware.devices[b].*level;
}

int direct_links(const Hardware& hardware, size_t a, size_t b) {
    if (a == b) return 0;
    const auto& links = hardware.devices[a].links;
    return links.empty() ? static_cast<int>(same_place(hardware, &Hardware::Device::link, a, b)) : links[b];
}

// Finds the best-connected subset of devices that are linked in pairs, by trying all subsets.
class MeshSearch {
 public:
    // Larger machines link their GPUs through switches, where all pairs are equal.
    static constexpr size_t kDevicesMax = 12;

    MeshSearch(const Hardware& hardware, const std::vector<int64_t>& free_parts,
               const std::vector<size_t>& candidates, size_t count)
        : candidates_(candidates), count_(count) {
        // The criteria, most important first. Each weight exceeds any sum of the later ones.
        constexpr int64_t kLinkedPair = 1LL << 48, kLink = 1LL << 32, kSameNuma = 1 << 24,
                          kSameSwitch = 1 << 16, kAlreadyShared = 1 << 8;
        for (size_t i = 0; i < candidates.size(); ++i) {
            if (free_parts[candidates[i]] < kDeviceParts) own_[i] += kAlreadyShared;
            for (size_t j = 0; j < i; ++j) {
                const size_t a = candidates[i], b = candidates[j];
                const int links = direct_links(hardware, a, b);
                pair_[i][j] = kLinkedPair * (links > 0) + kLink * links +
                              kSameNuma * same_place(hardware, &Hardware::Device::numa, a, b) +
                              kSameSwitch * same_place(hardware, &Hardware::Device::pci_switch, a, b);
                // Last, leave as many linked pairs as possible for later requests.
                own_[i] -= links > 0;
                own_[j] -= links > 0;
            }
        }
    }

    std::vector<size_t> run() {
        extend(0, 0, 0);
        std::vector<size_t> out(count_);
        for (size_t i = 0; i < count_; ++i) out[i] = candidates_[best_[i]];
        return out;
    }

 private:
    void extend(size_t size, size_t from, int64_t value) {
        if (size == count_) {
            if (value > best_value_) std::tie(best_value_, best_) = std::pair(value, chosen_);
            return;
        }
        for (size_t next = from; next + count_ - size <= candidates_.size(); ++next) {
            int64_t gain = own_[next];
            for (size_t i = 0; i < size; ++i) gain += pair_[next][chosen_[i]];
            chosen_[size] = next;
            extend(size + 1, next + 1, value + gain);
        }
    }

    const std::vector<size_t>& candidates_;
    size_t count_;
    std::array<int64_t, kDevicesMax> own_{};
    std::array<std::array<int64_t, kDevicesMax>, kDevicesMax> pair_{};
    std::array<size_t, kDevicesMax> chosen_{}, best_{};  // positions in candidates_
    int64_t best_value_ = INT64_MIN;
};

// Interpolates between the scores with and without NVLink, by the fraction of pairs that have a direct link.
double mesh_locality(const Hardware& hardware, const std::vector<size_t>& devices) {
    double linked = 0;
    bool one_numa = true, one_switch = true;
    for (const size_t a : devices) {
        one_numa &= same_place(hardware, &Hardware::Device::numa, a, devices[0]);
        one_switch &= same_place(hardware, &Hardware::Device::pci_switch, a, devices[0]);
        for (const size_t b : devices) linked += direct_links(hardware, a, b) > 0;
    }
    const double unlinked = one_switch ? kSwitchLocality : one_numa ? kNumaLocality : 0;
    return std::lerp(unlinked, unlinked > 0 ? 1 : kLinkedLocality,
                     linked / static_cast<double>(devices.size() * (devices.size() - 1)));
}

double mean_proximity(const Hardware& hardware, const std::vector<size_t>& from,
                      const std::vector<size_t>& to) {
    double on_switch = 0, on_numa = 0;
    for (const size_t a : from) {
        const auto shares = [&](int Hardware::Device::*level) {
            return std::ranges::any_of(to, [&](size_t b) { return same_place(hardware, level, a, b); });
        };
        if (shares(&Hardware::Device::pci_switch))
            ++on_switch;
        else if (shares(&Hardware::Device::numa))
            ++on_numa;
    }
    return from.empty() ? 0 : (on_switch + kNumaLocality * on_numa) / static_cast<double>(from.size());
}

// Takes parts from parents that are in use already, so that the others stay available as a whole.
void keep_fewest_parents(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                         std::vector<size_t>& candidates, size_t count) {
    const auto parent_of = [&](size_t at) {
        const auto& device = hardware.devices[at];
        return device.info->parent().empty() || device.relatives.empty() ? at : device.relatives[0];
    };
    const auto is_intact = [&](size_t at) { return free_parts[parent_of(at)] == kDeviceParts; };
    const auto cost = [&](size_t at, size_t there) { return std::pair(is_intact(at), there); };
    const auto place = [&](size_t at) { return static_cast<int64_t>(parent_of(at)); };
    if (narrow(candidates, count, place, cost)) return;
    std::ranges::stable_sort(candidates, {},
                             [&](size_t at) { return std::pair(is_intact(at), parent_of(at)); });
    candidates.resize(count);
}

}  // namespace

bool keep_eligible_devices(const Hardware& hardware, const Hardware::Group& group,
                           const std::vector<int64_t>& free_parts, std::vector<size_t>& candidates,
                           size_t count) {
    const auto reduce = [&](std::vector<size_t>& some) {
        return some.size() >= count && (!group.valid_sets || group.valid_sets->choose(some, count));
    };
    const auto reduce_without = [&](const auto& is_avoided) {
        auto rest = candidates;
        std::erase_if(rest, is_avoided);
        if (!reduce(rest)) return false;
        candidates = std::move(rest);
        return true;
    };
    const auto is_resetting = [&](size_t at) { return hardware.devices[at].resetting; };
    const auto is_unused = [&](size_t at) { return free_parts[at] == kDeviceParts; };
    // Without valid sets, choose_devices() packs the shares.
    const bool fits = (group.valid_sets && reduce_without(is_unused)) ||
                      (hardware.has_resetting && reduce_without(is_resetting)) || reduce(candidates);
    if (fits && group.parents != nullptr) keep_fewest_parents(hardware, free_parts, candidates, count);
    return fits;
}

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
    const auto in_mesh = [&](size_t at) { return !hardware.devices[at].links.empty(); };
    const bool mesh = std::ranges::any_of(candidates, in_mesh);
    if (mesh && count > 1 && candidates.size() <= MeshSearch::kDevicesMax) {
        candidates = MeshSearch(hardware, free_parts, candidates, count).run();
        return mesh_locality(hardware, candidates);
    }
    // For each candidate: how many candidates are linked to it, and share its NUMA node and PCI switch.
    std::vector<std::array<int, 3>> peers(hardware.devices.size());
    constexpr std::array<Tie, 3> kTies{&Device::link, &Device::numa, &Device::pci_switch};
    for (const size_t one : candidates)
        for (size_t tie = 0; tie < kTies.size(); ++tie)
            if (const int place = hardware.devices[one].*kTies[tie]; place != Hardware::kUnknown)
                for (const size_t other : candidates)
                    peers[one][tie] += hardware.devices[other].*kTies[tie] == place;
    for (const size_t one : candidates)
        if (in_mesh(one))
            peers[one][0] = 1 + static_cast<int>(std::ranges::count_if(candidates, [&](size_t other) {
                                return direct_links(hardware, one, other) > 0;
                            }));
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
        quality = kLinkedLocality;
    else if (on_one(&Device::pci_switch, &Device::pci_switch))
        quality = kSwitchLocality;
    else if (on_one(&Device::numa, &Device::numa))
        quality = kNumaLocality;
    // Among the remaining candidates, span as few topology domains as possible.
    std::ranges::stable_sort(candidates, {}, [&](size_t at) {
        const auto& device = hardware.devices[at];
        return std::tuple(free_parts[at], -peers[at][0], device.link, -peers[at][1], device.numa,
                          -peers[at][2], device.pci_switch);
    });
    candidates.resize(count);
    std::ranges::sort(candidates);
    return mesh && count > 1 ? mesh_locality(hardware, candidates) : quality;
}

void choose_devices_near(const Hardware& hardware, const std::vector<int64_t>& free_parts,
                         const std::vector<size_t>& others, std::vector<size_t>& candidates, size_t count) {
    constexpr size_t kCountMax = 16;  // the search is cubic; larger requests span the machine anyway
    if (count > kCountMax || count == candidates.size()) {
        choose_devices(hardware, free_parts, candidates, count);
        return;
    }
    std::vector<size_t> chosen;
    while (chosen.size() < count) {
        chosen.emplace_back();
        const size_t best = std::ranges::min(candidates, {}, [&](size_t at) {
            chosen.back() = at;
            return std::pair(-device_proximity(hardware, chosen, others), free_parts[at]);
        });
        chosen.back() = best;
        std::erase(candidates, best);
    }
    std::ranges::sort(chosen);
    candidates = std::move(chosen);
}

double device_proximity(const Hardware& hardware, const std::vector<size_t>& some,
                        const std::vector<size_t>& others) {
    return (mean_proximity(hardware, some, others) + mean_proximity(hardware, others, some)) / 2;
}

std::vector<DeviceDomain> mixed_domains(const Hardware& hardware, const std::vector<int64_t>& free_parts) {
    std::vector<DeviceDomain> out;
    for (const auto level : {&Hardware::Device::pci_switch, &Hardware::Device::numa}) {
        std::map<int, const Hardware::Group*> first_group;  // by domain
        for (const auto& group : hardware.groups)
            for (size_t at = group.first; at < group.end; ++at) {
                const DeviceDomain domain{level, hardware.devices[at].*level};
                if (free_parts[at] == 0 || domain.id == Hardware::kUnknown) continue;
                const bool mixed = first_group.try_emplace(domain.id, &group).first->second != &group;
                if (mixed && std::ranges::count(out, domain) == 0) out.push_back(domain);
            }
    }
    return out;
}

void prefer_domain(const Hardware& hardware, const DeviceDomain& domain, std::vector<size_t>& candidates,
                   size_t count) {
    const auto inside = [&](size_t at) {
        return !domain.level || hardware.devices[at].*domain.level == domain.id;
    };
    if (static_cast<size_t>(std::ranges::count_if(candidates, inside)) >= count)
        std::erase_if(candidates, std::not_fn(inside));
}

}  // namespace drover::server
