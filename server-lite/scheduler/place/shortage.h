// SPDX-License-Identifier: Apache-2.0
// Collects why nodes cannot run a task group. Each Shortage names one requirement, how many nodes miss it,
// and what the closest node has. Used by ShortageExplainer. Pure.
#pragma once
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::server {

class Shortages {
 public:
    // Records a shortage of a countable resource. Does nothing if there is enough.
    void amount(const std::string& what, std::string_view unit, int64_t asked, int64_t free,
                const model::Node& node);
    // Attaches `text`, which describes one node, to a shortage recorded by amount(). `has` is the amount that
    // the node has free; only the few nodes with the most are kept.
    void example(const std::string& what, int64_t has, std::string text);
    // Records that a node has the value `found` instead of the required one. To report only the value closest
    // to the requirement, set `closer` to ">" (larger is closer) or "<" (smaller is closer).
    void instead(const std::string& what, const std::string& found, const model::Node& node,
                 std::string_view closer = "");

    // Writes the shortages, most common first.
    void put(model::AllocationMetric& metric) const;

 private:
    struct Entry {
        model::Shortage shortage;
        std::map<std::string, int> found;  // how many nodes have each value instead of the required one
        std::string_view closer;
        // Descriptions of individual nodes, each paired with the amount that the node has. The amount is
        // negated so that the largest sorts first.
        std::set<std::pair<int64_t, std::string>> examples;
    };
    Entry& entry(const std::string& what);

    std::vector<Entry> entries_;  // in the order in which they were seen
};

// Adds the resource shortages in `from` to `to`. System jobs need this, because they produce separate metrics
// for each node.
void add_shortages(model::AllocationMetric& to, const model::AllocationMetric& from);

}  // namespace drover::server
