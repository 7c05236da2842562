// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/fair_share.h"

#include "base/clock.h"
#include "server-lite/state/accounting.h"

namespace drover::server {
namespace {
constexpr int64_t kUsageHalfLifeNs = kHour * 24 * 7;
constexpr double kCoresPerGpu = 32;
constexpr int64_t kAgedAfterNs = 10 * kHour, kAgeStepNs = 2 * kHour;
constexpr double kLightUsage = 0.1;  // as a fraction of the highest usage per weight
}  // namespace

bool uses_fair_share(const State& state) {
    return state.config().batch_queue_order() != "fifo";
}

double recent_usage(const State& state, std::string_view ns, int64_t now) {
    const auto usage = decayed_usage(state, ns, now, kUsageHalfLifeNs);
    return usage.gpu_seconds + usage.core_seconds / kCoresPerGpu;
}

int age_level(int64_t waited_ns) {
    int level = 0;
    while (level < kAgeLevelMax && age_level_threshold(level + 1) <= waited_ns) ++level;
    return level;
}

int64_t age_level_threshold(int level) {
    return kAgedAfterNs + (level - 1) * kAgeStepNs;
}

ShareRanks fair_share_ranks(const State& state, int64_t now) {
    std::map<double, std::vector<std::string>> by_usage;
    state.namespaces.each([&](std::string_view name, const auto&) {
        by_usage[recent_usage(state, name, now) / fair_share_weight(state, name)].emplace_back(name);
    });
    ShareRanks ranks;
    int rank = 0;
    for (const auto& [usage, names] : by_usage) {
        for (const auto& name : names) ranks[name] = {rank, usage < kLightUsage * by_usage.rbegin()->first};
        ++rank;
    }
    return ranks;
}

void PersonRanks::add(const model::Job& waiting) {
    if (!waiting.submitter().empty()) people_[waiting.namespace_()].try_emplace(waiting.submitter());
}

bool PersonRanks::update(const State& state) {
    std::map<std::string, People> ranked;
    for (auto& [ns, people] : people_) {
        if (people.size() < 2) continue;
        // People who hold the same keep their order. Otherwise an array would pass a teammate's large job
        // each time that its last allocation has ended.
        const People& before = ranked_[ns];
        const auto key_of = [&, &ns = ns](const std::string& name) {
            return std::pair(milligpus_held_by(state, ns, name), before.contains(name) ? before.at(name) : 0);
        };
        std::vector<std::pair<int64_t, int>> keys;
        for (const auto& [name, rank] : people) keys.push_back(key_of(name));
        std::ranges::sort(keys);
        for (auto& [name, rank] : people)
            rank = static_cast<int>(std::ranges::lower_bound(keys, key_of(name)) - keys.begin());
        ranked[ns] = people;
    }
    return std::exchange(ranked_, ranked) != ranked;
}

int PersonRanks::rank_of(const State& state, const model::Job& job) const {
    const auto& ns = job.namespace_();
    if (const auto people = ranked_.find(ns); people != ranked_.end())
        if (const auto known = people->second.find(job.submitter()); known != people->second.end())
            return known->second;
    const auto people = people_.find(ns);
    if (people == people_.end()) return 0;
    const int64_t own = milligpus_held_by(state, ns, job.submitter());
    return static_cast<int>(std::ranges::count_if(people->second, [&](const auto& person) {
        return milligpus_held_by(state, ns, person.first) < own;
    }));
}

bool PersonRanks::has_rivals(const model::Job& job) const {
    return ranked_.contains(job.namespace_());
}

}  // namespace drover::server
