// SPDX-License-Identifier: Apache-2.0
// Gathers what nodes lack that a task group asks for, one Shortage for each thing: how many nodes lack it,
// and what the nearest of them has. Used by Placer::explain(). Pure.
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
    // Of what is counted; nothing when there is enough.
    void amount(const std::string& what, std::string_view unit, int64_t asked, int64_t free,
                const model::Node& node);
    // After amount(): one node in words. Those of the nodes that have most are kept.
    void example(const std::string& what, int64_t has, std::string text);
    // What the node has in place of what is asked for. Where more would do `closer` is ">", and "<" where
    // less would: then only the nearest is told.
    void instead(const std::string& what, const std::string& found, const model::Node& node,
                 std::string_view closer = "");

    // What most nodes lack comes first.
    void put(model::AllocationMetric& metric) const;

 private:
    struct Entry {
        model::Shortage shortage;
        std::map<std::string, int> found;  // and on how many nodes
        std::string_view closer;
        std::set<std::pair<int64_t, std::string>> examples;  // what the node has, negated
    };
    Entry& entry(const std::string& what);

    std::vector<Entry> entries_;  // in the order in which they were seen
};

// Counts what other nodes lack on top: of system jobs, each node says for itself.
void add_shortages(model::AllocationMetric& to, const model::AllocationMetric& from);

}  // namespace drover::server
