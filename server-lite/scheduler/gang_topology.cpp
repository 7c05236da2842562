// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/gang_topology.h"

#include "model/status.h"
#include "server-lite/scheduler/hardware/constraints.h"

namespace drover::server::detail {
namespace {

std::optional<std::string> topology_value(const std::string& attribute, const model::Node& node) {
    if (attribute.empty()) return "";
    auto value = resolve_target(attribute, node);
    return value && !value->empty() ? value : std::nullopt;
}

// While it exists, the placer counts the allocations that `wishes` replace as stopped.
class DomainSearch {
 public:
    DomainSearch(Work& work, const model::GangPolicy& policy, const std::vector<const PlaceWish*>& wishes)
        : placer_(*work.placer), policy_(policy), wishes_(wishes) {
        std::set<std::string_view> leaving;
        for (const auto& stop : work.out.plan.stops()) leaving.insert(stop.alloc_id());
        for (const auto* wish : wishes) {
            auto& demand = demands_[wish->group->name()];
            demand.group = wish->group;
            demand.names.push_back(wish->name);
            if (wish->previous) leaving.insert(wish->previous->brief.id);
            if (!wish->stop) continue;
            vacated_.insert(wish->stop->alloc->brief.node_id);
            placer_.stopped(*wish->stop->alloc);
        }
        for (const auto& record : work.state.job_allocs(work.job->namespace_(), work.job->id())) {
            if (record->brief.terminal() || leaving.contains(record->brief.id)) continue;
            const auto* group = model::find_group(*work.job, record->alloc.task_group());
            const auto node = work.state.node(record->brief.node_id);
            if (group && group->gang() == policy.name() && node) occupied_.push_back(node);
        }
    }

    DomainSearch(const DomainSearch&) = delete;
    DomainSearch& operator=(const DomainSearch&) = delete;
    ~DomainSearch() {
        for (const auto* wish : wishes_)
            if (wish->stop) placer_.restored(*wish->stop->alloc);
    }

    std::vector<GangDomain> run() {
        std::vector<GangDomain> out;
        const auto add_fitting = [&](const std::vector<Candidate>& candidates, bool may_preempt) {
            for (const auto& one : candidates)
                if (one.shortfall == 0) out.push_back({one.attribute, one.nodes, may_preempt});
        };
        const auto& required = policy_.required_topology();
        measure(false);
        for (const auto& level : policy_.preferred_topology()) add_fitting(candidates(level), false);
        if (required.empty()) {
            out.emplace_back();
            return out;
        }
        auto widest = candidates(required);
        add_fitting(widest, false);
        if (!demands_.empty() && placer_.may_evict()) {
            measure(true);
            // The order stays that of the free capacity, so the domain that needs the fewest victims is
            // first.
            auto preempting = widest;
            for (auto& one : preempting) count_capacity(one);
            add_fitting(preempting, true);
        }
        out.push_back({required, widest.empty() ? std::vector<size_t>() : widest[0].nodes, true});
        return out;
    }

    std::vector<GangDomain> run_within(const GangDomain& outer, std::span<const TopologyLevel> levels,
                                       size_t limit) {
        measure(false);
        std::vector<size_t> usable;
        const auto add_if_usable = [&](size_t at) {
            const auto has_room = [at](const auto& demand) { return demand.second.capacity[at] > 0; };
            if (std::ranges::any_of(demands_, has_room)) usable.push_back(at);
        };
        std::ranges::for_each(outer.nodes, add_if_usable);
        for (size_t at = 0; outer.attribute.empty() && at < placer_.nodes().size(); ++at) add_if_usable(at);

        std::vector<GangDomain> out;
        for (const auto& level : levels) {
            std::map<Key, Candidate> domains;
            for (const size_t at : usable)
                if (auto name = level(*placer_.nodes()[at])) add_node(domains[{"", std::move(*name)}], at);
            for (auto& one : ranked(std::move(domains), outer.attribute)) {
                if (one.shortfall == 0) out.push_back({one.attribute, std::move(one.nodes), false});
                if (out.size() == limit) return out;
            }
        }
        return out;
    }

 private:
    struct Demand {
        const model::TaskGroup* group = nullptr;
        std::vector<std::string> names;  // of the allocations
        std::vector<int64_t> capacity;   // per node
    };
    struct Candidate {
        std::string attribute;
        std::vector<size_t> nodes;
        int64_t shortfall = 0, capacity = 0;  // in allocations
        bool moves = true;                    // the gang does not hold capacity there
    };
    // The required level's value is part of the key, because racks in different blocks may share a name.
    using Key = std::pair<std::string, std::string>;

    std::optional<Key> key_of(const std::string& level, const model::Node& node) const {
        const auto outer = topology_value(policy_.required_topology(), node),
                   inner = topology_value(level, node);
        if (!outer || !inner) return std::nullopt;
        return Key(*outer, *inner);
    }

    void measure(bool preempting) {
        for (auto& [name, demand] : demands_)
            demand.capacity = placer_.capacity(*demand.group, demand.names, preempting);
    }

    // Counts each group as if it were alone, so only a trial placement proves that the gang fits.
    void count_capacity(Candidate& candidate) const {
        candidate.shortfall = candidate.capacity = 0;
        for (const auto& [name, demand] : demands_) {
            int64_t capacity = 0;
            for (const size_t at : candidate.nodes) capacity += demand.capacity[at];
            candidate.capacity += capacity;
            candidate.shortfall += std::max<int64_t>(0, std::ssize(demand.names) - capacity);
        }
    }

    // Returns the level's domains, best first.
    std::vector<Candidate> candidates(const std::string& level) const {
        std::set<Key> pinned;
        for (const auto& node : occupied_)
            if (const auto key = key_of(level, *node)) pinned.insert(*key);
        if (level != policy_.required_topology() && !occupied_.empty() && pinned.size() != 1) return {};
        std::map<Key, Candidate> domains;
        const auto& nodes = placer_.nodes();
        for (size_t at = 0; at < nodes.size(); ++at) {
            const auto key = key_of(level, *nodes[at]);
            if (key && (pinned.empty() || pinned.contains(*key))) add_node(domains[*key], at);
        }
        return ranked(std::move(domains), level);
    }

    void add_node(Candidate& domain, size_t at) const {
        domain.nodes.push_back(at);
        if (vacated_.contains(placer_.nodes()[at]->id())) domain.moves = false;
    }

    std::vector<Candidate> ranked(std::map<Key, Candidate> domains, const std::string& level) const {
        std::vector<Candidate> out;
        for (auto& [key, domain] : domains) {
            domain.attribute = level;
            count_capacity(domain);
            out.push_back(std::move(domain));
        }
        std::ranges::stable_sort(out, {}, [](const Candidate& one) {
            // Among domains that are equally short, the largest is the most likely to fit later.
            return std::tuple(one.shortfall, one.moves,
                              one.shortfall == 0 ? one.capacity : -std::ssize(one.nodes));
        });
        return out;
    }

    Placer& placer_;
    const model::GangPolicy& policy_;
    const std::vector<const PlaceWish*>& wishes_;
    std::map<std::string, Demand> demands_;  // by group
    std::vector<NodePtr> occupied_;          // by members that keep running
    std::set<std::string_view> vacated_;     // by members that are replaced
};

}  // namespace

std::vector<GangDomain> gang_domains(Work& work, const model::GangPolicy& policy,
                                     const std::vector<const PlaceWish*>& wishes) {
    if (policy.required_topology().empty() && policy.preferred_topology().empty()) return {GangDomain()};
    return DomainSearch(work, policy, wishes).run();
}

std::vector<GangDomain> gang_subdomains(Work& work, const model::GangPolicy& policy,
                                        const std::vector<const PlaceWish*>& wishes, const GangDomain& outer,
                                        std::span<const TopologyLevel> levels, size_t limit) {
    if (levels.empty()) return {};
    return DomainSearch(work, policy, wishes).run_within(outer, levels, limit);
}

}  // namespace drover::server::detail
