// SPDX-License-Identifier: Apache-2.0
// Counts a group's allocations per value of a `spread` block's attribute, and scores a further placement at
// each value. Used by Placer. Pure.
#pragma once
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "proto/model/model.pb.h"

namespace drover::server {

class SpreadUse {
 public:
    static constexpr int kNoValue = -1;

    SpreadUse(const model::Spread& spread, int64_t count);
    double weight() const { return weight_; }
    int value_of(const model::Node& node);  // the ID of the node's attribute value, or kNoValue
    void count(const model::Node& node, int by);
    // Returns the spread score for one more allocation at this attribute value. `weights` is the total weight
    // of all spread blocks. `lowest` tracks the lowest score among the blocks so far; a value with a 0%
    // target gets that score.
    double boost(int value, double weights, double& lowest);

 private:
    struct Value {
        int64_t use = 0;
        double desired = -1;  // negative if no target names this value
    };
    void sum_up();

    const model::Spread* spread_;
    double weight_;
    // The desired allocation count for each attribute value that has a target. The key "*" stands for all
    // other values together.
    std::map<std::string, double> desired_;
    std::unordered_map<std::string, int> numbers_;
    std::vector<Value> values_;
    bool summed_ = false;
    // `least_` and `most_` are the lowest and highest allocation counts among the attribute values in use.
    // `unnamed_` is the total count at values that have no spread target.
    double least_ = 0, most_ = 0, unnamed_ = 0;
};

}  // namespace drover::server
