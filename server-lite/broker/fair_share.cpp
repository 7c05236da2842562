// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/fair_share.h"

#include "base/clock.h"
#include "server-lite/state/accounting.h"

namespace drover::server {
namespace {
constexpr int64_t kUsageHalfLifeNs = kHour * 24 * 7;
constexpr double kCoresPerGpu = 32;
}  // namespace

bool uses_fair_share(const State& state) {
    return state.config().batch_queue_order() != "fifo";
}

double recent_usage(const State& state, std::string_view ns, int64_t now) {
    const auto usage = decayed_usage(state, ns, now, kUsageHalfLifeNs);
    return usage.gpu_seconds + usage.core_seconds / kCoresPerGpu;
}

std::map<std::string, int> fair_share_ranks(const State& state, int64_t now) {
    std::map<double, std::vector<std::string>> by_usage;
    state.namespaces.each([&](std::string_view name, const auto&) {
        by_usage[recent_usage(state, name, now) / fair_share_weight(state, name)].emplace_back(name);
    });
    std::map<std::string, int> ranks;
    int rank = 0;
    for (const auto& [usage, names] : by_usage) {
        for (const auto& name : names) ranks[name] = rank;
        ++rank;
    }
    return ranks;
}

}  // namespace drover::server
