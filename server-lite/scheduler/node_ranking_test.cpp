// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/node_ranking.h"

#include <gtest/gtest.h>

#include "server-lite/scheduler/place.h"

namespace drover::server {
namespace {

TEST(NodeRanking, HaveTheBestFirstWhateverChanges) {
    constexpr size_t kNodes = 40, kShelves = 3;
    Seeded seeded(7);
    NodeRanking standings(kNodes);
    std::map<size_t, std::pair<size_t, double>> plain;  // node -> shelf, score
    for (int step = 0; step < 3000; ++step) {
        const size_t changed = seeded.below(kNodes);
        if (seeded.below(4) == 0) {
            standings.remove(changed);
            plain.erase(changed);
        } else {
            plain[changed] = {seeded.below(kShelves), static_cast<double>(seeded.below(6))};
            standings.put(changed, plain[changed].first, plain[changed].second);
        }
        for (size_t shelf = 0; shelf < standings.shelves(); ++shelf) {
            std::set<size_t> wanted, walked;
            std::optional<size_t> best, first;
            for (const auto& [node, place] : plain) {
                if (place.first != shelf) continue;
                if (place.second >= 3) wanted.insert(node);
                if (!best || place.second > plain[*best].second) best = node;
            }
            standings.walk(shelf, [&](size_t node, double score) {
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
