// SPDX-License-Identifier: Apache-2.0
// Keeps a group's feasible nodes ordered by score while individual scores change. Nodes are split into
// buckets, each a binary heap. The spread boost is added later and is equal within a bucket, so it never
// changes a bucket's order. Used by Ranker. Pure.
#pragma once
#include <cstddef>
#include <cstdint>
#include <vector>

namespace drover::server {

class NodeRanking {
 public:
    explicit NodeRanking(size_t nodes) : places_(nodes) {}

    void put(size_t node, size_t bucket, double score);  // inserts or moves the node
    void remove(size_t node);
    size_t buckets() const { return buckets_.size(); }
    bool empty(size_t bucket) const { return buckets_[bucket].empty(); }

    // Calls visit(node, score) from the top of the heap down; on equal scores, the lower index ranks higher.
    // If `visit` returns false, that node's subtree is skipped.
    template <class Visit>
    void walk(size_t bucket, Visit&& visit, size_t at = 0) const {
        const auto& heap = buckets_[bucket];
        if (at >= heap.size() || !visit(size_t{heap[at].node}, heap[at].score)) return;
        walk(bucket, visit, 2 * at + 1);
        walk(bucket, visit, 2 * at + 2);
    }

 private:
    struct Item {
        double score;
        uint32_t node;
        bool beats(const Item& other) const {
            return score > other.score || (score == other.score && node < other.node);
        }
    };
    static constexpr uint32_t kNowhere = UINT32_MAX;
    struct Place {
        uint32_t bucket = kNowhere, at = 0;
    };
    void sift(std::vector<Item>& heap, size_t at, Item item);

    std::vector<std::vector<Item>> buckets_;
    std::vector<Place> places_;  // by node
};

}  // namespace drover::server
