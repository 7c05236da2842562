// SPDX-License-Identifier: Apache-2.0
// SpreadUse: how a group's allocations are shared out over the values of one `spread` block's attribute, and
// what one more would score at each value. Used by Placer. Pure.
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
    int value_of(const model::Node& node);  // a number for each value, or kNoValue
    void count(const model::Node& node, int by);
    // `weights`: of all spread blocks. `lowest`: the worst boost of the blocks before this one; a value whose
    // target is 0 % gets that.
    double boost(int value, double weights, double& lowest);

 private:
    struct Value {
        int64_t use = 0;
        double desired = -1;  // below 0: no target names it
    };
    void sum_up();

    const model::Spread* spread_;
    double weight_;
    std::map<std::string, double> desired_;  // by the targets' values; "*" for the rest
    std::unordered_map<std::string, int> numbers_;
    std::vector<Value> values_;
    bool summed_ = false;
    double least_ = 0, most_ = 0, unnamed_ = 0;  // of the values in use; use of those without a target
};

}  // namespace drover::server
