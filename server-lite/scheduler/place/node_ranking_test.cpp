// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/node_ranking.h"

#include "server-lite/scheduler/place/seeded.h"

#include <gtest/gtest.h>

namespace drover::server {
namespace {

TEST(NodeRanking, StaysOrderedUnderRandomUpdates) {
    constexpr size_t kNodes = 40, kBuckets = 3;
    Seeded seeded(7);
    NodeRanking order(kNodes);
    std::map<size_t, std::pair<size_t, double>> plain;  // node -> (bucket, score)
    for (int step = 0; step < 3000; ++step) {
        const size_t changed = seeded.below(kNodes);
        if (seeded.below(4) == 0) {
            order.remove(changed);
            plain.erase(changed);
        } else {
            plain[changed] = {seeded.below(kBuckets), static_cast<double>(seeded.below(6))};
            order.put(changed, plain[changed].first, plain[changed].second);
        }
        for (size_t bucket = 0; bucket < order.buckets(); ++bucket) {
            std::set<size_t> wanted, walked;
            std::optional<size_t> best, first;
            for (const auto& [node, place] : plain) {
                if (place.first != bucket) continue;
                if (place.second >= 3) wanted.insert(node);
                if (!best || place.second > plain[*best].second) best = node;
            }
            order.walk(bucket, [&](size_t node, double score) {
                if (!first) first = node;
                if (score >= 3) walked.insert(node);
                return score >= 3;
            });
            ASSERT_EQ(first, best) << "step " << step;
            ASSERT_EQ(walked, wanted) << "step " << step;
        }
    }
}

}  // namespace
}  // namespace drover::server
