// SPDX-License-Identifier: Apache-2.0
// Standings: the nodes that a group fits on, best first, kept in order while their scores change one by one.
// Nodes stand on shelves. Whatever is added to a score later (by a spread block) is the same for a whole
// shelf, so it never changes the order there. Each shelf is a binary heap. Used by Placer. Pure.
#pragma once
#include <cstddef>
#include <cstdint>
#include <vector>

namespace drover::server {

class NodeRanking {
 public:
    explicit NodeRanking(size_t nodes) : places_(nodes) {}

    void put(size_t node, size_t shelf, double score);  // also one that stands somewhere already
    void remove(size_t node);
    size_t shelves() const { return shelves_.size(); }
    bool empty(size_t shelf) const { return shelves_[shelf].empty(); }

    // Calls visit(node, score), each node before all that it beats; of equal scores the lower node wins. When
    // visit answers false, the nodes below that one are left out.
    template <class Visit>
    void walk(size_t shelf, Visit&& visit, size_t at = 0) const {
        const auto& heap = shelves_[shelf];
        if (at >= heap.size() || !visit(size_t{heap[at].node}, heap[at].score)) return;
        walk(shelf, visit, 2 * at + 1);
        walk(shelf, visit, 2 * at + 2);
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
        uint32_t shelf = kNowhere, at = 0;
    };
    void settle(std::vector<Item>& heap, size_t at, Item item);

    std::vector<std::vector<Item>> shelves_;
    std::vector<Place> places_;  // by node
};

}  // namespace drover::server
