// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/valid_sets.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/container_hash/hash.hpp>
#include <map>
#include <set>

namespace drover::server {
namespace {

// Either end may list a link. Where neither lists any, a switch connects their link group.
bool are_linked(const model::NodeDevice& a, const model::NodeDevice& b) {
    const auto lists = [](const model::NodeDevice& from, const model::NodeDevice& to) {
        const auto found = from.locality().links().find(to.id());
        return found != from.locality().links().end() && found->second > 0;
    };
    const auto& link_group = a.locality().link_group();
    if (a.locality().links().empty() && b.locality().links().empty())
        return !link_group.empty() && link_group == b.locality().link_group();
    return lists(a, b) || lists(b, a);
}

}  // namespace

ValidSets::ValidSets(const model::NodeDeviceResource& group, size_t first)
    : first_(first), size_(group.instances().size()), connected_(group.valid_sets().connected()) {
    std::map<std::string_view, size_t> positions;
    for (const auto& device : group.instances()) positions.emplace(device.id(), positions.size());
    for (const auto& ids : group.valid_sets().listed()) {
        std::set<size_t> members;
        for (const auto& id : ids.values())
            if (const auto found = positions.find(id); found != positions.end())
                members.insert(found->second);
        // A set that has lost a device is not a valid smaller one.
        if (std::ssize(members) == ids.values_size()) listed_.emplace_back(members.begin(), members.end());
    }
    if (!connected_) return;
    neighbors_.resize(size_);
    for (int a = 0; a < group.instances_size(); ++a)
        for (int b = 0; b < group.instances_size(); ++b)
            if (a != b && are_linked(group.instances(a), group.instances(b))) neighbors_[a].push_back(b);
}

bool ValidSets::choose(std::vector<size_t>& candidates, size_t count) const {
    std::vector<bool> is_free(size_);
    for (const size_t at : candidates) is_free[at - first_] = true;
    auto chosen = connected_ ? choose_connected(is_free, count) : choose_listed(is_free, count);
    if (chosen.empty()) return false;
    for (size_t& at : chosen) at += first_;
    std::ranges::sort(chosen);
    candidates = std::move(chosen);
    return true;
}

// A device is worth the sizes of the free sets that need it, so the cheapest set lies where larger ones are
// broken.
ValidSets::Set ValidSets::choose_listed(const std::vector<bool>& is_free, size_t count) const {
    std::vector<size_t> worth(size_);
    std::vector<const Set*> fitting;
    for (const auto& set : listed_) {
        if (!std::ranges::all_of(set, [&](size_t at) { return is_free[at]; })) continue;
        for (const size_t at : set) worth[at] += set.size();
        if (set.size() == count) fitting.push_back(&set);
    }
    const auto cost = [&](const Set* set) {
        size_t sum = 0;
        for (const size_t at : *set) sum += worth[at];
        return sum;
    };
    return fitting.empty() ? Set() : *std::ranges::min(fitting, {}, cost);
}

// Grows the set from the edge of the smallest component that suffices, which keeps the rest of a chain
// connected.
ValidSets::Set ValidSets::choose_connected(const std::vector<bool>& is_free, size_t count) const {
    auto large_enough = components(is_free);
    std::erase_if(large_enough, [&](const Set& one) { return one.size() < count; });
    if (large_enough.empty()) return {};
    Set rest = std::ranges::min(large_enough, {}, &Set::size), chosen;
    std::vector<int> links_to_chosen(size_), links_to_rest(size_);
    for (const size_t at : rest)
        for (const size_t peer : neighbors_[at]) ++links_to_rest[peer];
    while (chosen.size() < count) {
        const auto next = std::ranges::min_element(
            rest, {}, [&](size_t at) { return std::tuple(-links_to_chosen[at], links_to_rest[at], at); });
        for (const size_t peer : neighbors_[*next]) {
            ++links_to_chosen[peer];
            --links_to_rest[peer];
        }
        chosen.push_back(*next);
        rest.erase(next);
    }
    return chosen;
}

std::vector<ValidSets::Set> ValidSets::components(std::vector<bool> is_free) const {
    std::vector<Set> all;
    for (size_t start = 0; start < size_; ++start) {
        if (!is_free[start]) continue;
        is_free[start] = false;
        Set& component = all.emplace_back(1, start);
        for (size_t next = 0; next < component.size(); ++next)
            for (const size_t peer : neighbors_[component[next]])
                if (is_free[peer]) {
                    is_free[peer] = false;
                    component.push_back(peer);
                }
    }
    return all;
}

bool ValidSets::has_size(size_t count) const {
    const std::vector<bool> all(size_, true);
    return !(connected_ ? choose_connected(all, count) : choose_listed(all, count)).empty();
}

std::string ValidSets::describe() const {
    std::set<size_t> sizes;
    for (const auto& set : connected_ ? components(std::vector<bool>(size_, true)) : listed_)
        sizes.insert(set.size());
    if (sizes.empty()) return "sets that are incomplete";
    const size_t largest = sizes.extract(std::prev(sizes.end())).value();
    if (connected_) return fmt::format("connected sets of at most {}", largest);
    return fmt::format("sets of {}{}{}", fmt::join(sizes, ", "), sizes.empty() ? "" : " or ", largest);
}

size_t ValidSets::hash() const {
    return boost::hash_value(std::tie(connected_, listed_, neighbors_));
}

}  // namespace drover::server
