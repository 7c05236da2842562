// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/node_ranking.h"

namespace drover::server {

void NodeRanking::put(size_t node, size_t shelf, double score) {
    remove(node);
    if (shelf >= shelves_.size()) shelves_.resize(shelf + 1);
    auto& heap = shelves_[shelf];
    heap.emplace_back();
    places_[node].shelf = static_cast<uint32_t>(shelf);
    settle(heap, heap.size() - 1, {score, static_cast<uint32_t>(node)});
}

void NodeRanking::remove(size_t node) {
    auto& place = places_[node];
    if (place.shelf == kNowhere) return;
    auto& heap = shelves_[place.shelf];
    const Item last = heap.back();
    heap.pop_back();
    if (place.at < heap.size()) settle(heap, place.at, last);
    place.shelf = kNowhere;
}

// Fills the hole at `at`: the item goes up or down from there until it stands right.
void NodeRanking::settle(std::vector<Item>& heap, size_t at, Item item) {
    const auto move_in = [&](size_t from) {
        heap[at] = heap[from];
        places_[heap[at].node].at = static_cast<uint32_t>(at);
        at = from;
    };
    while (at > 0 && item.beats(heap[(at - 1) / 2])) move_in((at - 1) / 2);
    for (size_t child; (child = 2 * at + 1) < heap.size();) {
        if (child + 1 < heap.size() && heap[child + 1].beats(heap[child])) ++child;
        if (!heap[child].beats(item)) break;
        move_in(child);
    }
    heap[at] = item;
    places_[item.node].at = static_cast<uint32_t>(at);
}

}  // namespace drover::server
