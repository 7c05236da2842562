// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/node_ranking.h"

namespace drover::server {

void NodeRanking::put(size_t node, size_t bucket, double score) {
    remove(node);
    if (bucket >= buckets_.size()) buckets_.resize(bucket + 1);
    auto& heap = buckets_[bucket];
    heap.emplace_back();
    places_[node].bucket = static_cast<uint32_t>(bucket);
    sift(heap, heap.size() - 1, {score, static_cast<uint32_t>(node)});
}

void NodeRanking::remove(size_t node) {
    auto& place = places_[node];
    if (place.bucket == kNowhere) return;
    auto& heap = buckets_[place.bucket];
    const Item last = heap.back();
    heap.pop_back();
    if (place.at < heap.size()) sift(heap, place.at, last);
    place.bucket = kNowhere;
}

// Sifts `item` up or down from the hole at `at`.
void NodeRanking::sift(std::vector<Item>& heap, size_t at, Item item) {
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
