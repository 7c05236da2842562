// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/spread.h"

#include "server-lite/scheduler/hardware/constraints.h"

namespace drover::server {

SpreadUse::SpreadUse(const model::Spread& spread, int64_t count)
    : spread_(&spread), weight_(spread.has_weight() ? spread.weight() : 50) {
    const auto all = static_cast<double>(count);
    double sum = 0;
    for (const auto& target : spread.spread_target())
        sum += desired_[target.value()] = target.percent() * all / 100.0;
    if (sum > 0 && sum < all) desired_["*"] = all - sum;
}

int SpreadUse::value_of(const model::Node& node) {
    auto text = resolve_target(spread_->attribute(), node);
    if (!text) return kNoValue;
    const auto [known, fresh] = numbers_.try_emplace(std::move(*text), static_cast<int>(values_.size()));
    if (fresh) {
        const auto target = desired_.find(known->first);
        values_.push_back({0, target == desired_.end() ? -1 : target->second});
    }
    return known->second;
}

void SpreadUse::count(const model::Node& node, int by) {
    const int value = value_of(node);
    if (value == kNoValue) return;
    auto& use = values_[static_cast<size_t>(value)].use;
    use = std::max<int64_t>(0, use + by);
    summed_ = false;
}

void SpreadUse::sum_up() {
    if (std::exchange(summed_, true)) return;
    least_ = most_ = unnamed_ = 0;
    for (const auto& value : values_) {
        if (value.use == 0) continue;
        const auto use = static_cast<double>(value.use);
        least_ = least_ == 0 ? use : std::min(least_, use);
        most_ = std::max(most_, use);
        if (value.desired < 0) unnamed_ += use;
    }
}

double SpreadUse::boost(int value, double weights, double& lowest) {
    if (value == kNoValue) return -1;
    sum_up();
    const Value& of = values_[static_cast<size_t>(value)];
    auto use = static_cast<double>(of.use);
    if (desired_.empty()) {  // without targets, spread evenly
        if (most_ == 0) return 0;
        if (use == 0) return 1;
        if (use != least_) return (least_ - use) / least_;
        return least_ == most_ ? -1 : (most_ - least_) / least_;
    }
    double desired = of.desired;
    if (desired < 0) {
        const auto rest = desired_.find("*");
        if (rest == desired_.end()) return -1;
        desired = rest->second;
        use = unnamed_;
    }
    if (desired == 0) return lowest;
    const double boost = (desired - (use + 1)) / desired * weight_ / std::max(1.0, weights);
    lowest = std::min(lowest, boost);
    return boost;
}

}  // namespace drover::server
