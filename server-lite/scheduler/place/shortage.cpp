// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/shortage.h"

#include "server-lite/scheduler/hardware/constraints.h"

#include <algorithm>

namespace drover::server {
namespace {
constexpr size_t kShortagesMax = 8, kFoundMax = 3;
}

Shortages::Entry& Shortages::entry(const std::string& what) {
    const auto known = std::find_if(entries_.begin(), entries_.end(),
                                    [&](const Entry& entry) { return entry.shortage.what() == what; });
    if (known != entries_.end()) return *known;
    entries_.emplace_back().shortage.set_what(what);
    return entries_.back();
}

void Shortages::amount(const std::string& what, std::string_view unit, int64_t asked, int64_t free,
                       const model::Node& node) {
    if (free >= asked) return;
    auto& shortage = entry(what).shortage;
    free = std::max<int64_t>(0, free);
    if (shortage.nodes() == 0 || free > shortage.free()) {
        shortage.set_free(free);
        shortage.set_node_id(node.id());
    }
    shortage.set_nodes(shortage.nodes() + 1);
    shortage.set_asked(asked);
    shortage.set_unit(std::string(unit));
}

void Shortages::example(const std::string& what, int64_t has, std::string text) {
    auto& examples = entry(what).examples;
    examples.emplace(-has, std::move(text));
    if (examples.size() > kFoundMax) examples.erase(std::prev(examples.end()));
}

void Shortages::instead(const std::string& what, const std::string& found, const model::Node& node,
                        std::string_view closer) {
    auto& known = entry(what);
    known.shortage.set_nodes(known.shortage.nodes() + 1);
    // If only the closest value is being reported, skip a node that has no value to compare.
    if (closer.empty() && !known.closer.empty()) return;
    if (!closer.empty()) {
        if (!known.closer.empty() && !check_constraint(closer, found, known.found.begin()->first)) return;
        known.found.clear();
    }
    if (known.found.empty()) known.shortage.set_node_id(node.id());
    known.closer = closer;
    ++known.found[found];
}

void Shortages::put(model::AllocationMetric& metric) const {
    std::vector<const Entry*> sorted;
    for (const auto& entry : entries_) sorted.push_back(&entry);
    std::stable_sort(sorted.begin(), sorted.end(), [](const Entry* a, const Entry* b) {
        return a->shortage.nodes() > b->shortage.nodes();
    });
    if (sorted.size() > kShortagesMax) sorted.resize(kShortagesMax);
    for (const auto* entry : sorted) {
        auto& shortage = *metric.add_shortages();
        shortage = entry->shortage;
        for (const auto& [has, text] : entry->examples) shortage.add_found(text);
        if (entry->found.empty()) continue;
        std::vector<std::pair<int, std::string>> found;
        for (const auto& [value, nodes] : entry->found) found.emplace_back(-nodes, value);
        std::sort(found.begin(), found.end());
        const std::string lead = entry->closer == ">" ? "at most " : entry->closer == "<" ? "at least " : "";
        for (size_t i = 0; i < found.size() && i < kFoundMax; ++i) shortage.add_found(lead + found[i].second);
        if (found.size() > kFoundMax) shortage.add_found("others");
    }
}

void add_shortages(model::AllocationMetric& to, const model::AllocationMetric& from) {
    for (const auto& more : from.shortages()) {
        auto& all = *to.mutable_shortages();
        const auto known =
            std::find_if(all.begin(), all.end(), [&](const auto& s) { return s.what() == more.what(); });
        if (known == all.end()) {
            if (static_cast<size_t>(all.size()) < kShortagesMax) *all.Add() = more;
            continue;
        }
        const int64_t nodes = known->nodes() + more.nodes();
        if (more.free() > known->free()) *known = more;
        known->set_nodes(nodes);
    }
}

}  // namespace drover::server
