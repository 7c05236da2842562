// SPDX-License-Identifier: Apache-2.0
// The persistent B+ tree behind Table<V>. It does not know the type of the values, so it is compiled once.
//
// With millions of rows, most time goes to one cache miss per level, so the tree prefetches. Nodes are split
// when full and dropped when empty, but never merged: the depth is logarithmic in the number of insertions.
#pragma once
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <span>
#include <vector>

#include "server-lite/state/table_keys.h"

namespace drover::server {

class TableTree {
 public:
    // A node has one slot for each key: a value in a leaf, and otherwise a child. A child's key is a lower
    // bound of the keys below it, except that the first child's key is ignored.
    struct Node : boost::intrusive_ref_counter<Node> {
        explicit Node(bool leaf) : is_leaf(leaf) {}
        Node(const Node&);
        virtual ~Node();
        virtual Node* copy() const = 0;
        // Moves the slots from `first` on to position `to` of `target`: an empty node, or this node for a
        // shift by one. Vacated slots are reset. The caller then updates the keys.
        virtual void move_slots(size_t first, Node& target, size_t to) = 0;
        virtual void prefetch_slots(size_t first, size_t end) const = 0;

        const bool is_leaf;
        TableKeys keys;
    };
    using Link = boost::intrusive_ptr<Node>;
    template <class T>
    struct NodeOf;
    using MakeLeaf = Node* (*)();
    struct Position {
        Node* leaf = nullptr;  // null if there is no such key
        size_t slot = 0;
    };
    // Receives each leaf, with the slot at which the scan enters it. Returns false to end the scan.
    using Visitor = bool (*)(const void* context, Position start);
    class Builder;
    static constexpr size_t kPrefetchKeysMax = 16;

    size_t size() const { return size_; }
    bool same_as(const TableTree& other) const { return root_ == other.root_; }

    Position find(std::string_view key) const;
    // Inserts the key if it is missing. The returned leaf is not shared with another tree.
    Position edit(std::string_view key, MakeLeaf make_leaf);
    bool erase(std::string_view key);
    // Prefetches the paths to several keys together, so that their cache misses overlap.
    void prefetch(std::span<const std::string_view> keys) const;

    std::vector<std::string_view> keys() const;
    // Visits the keys >= from, in ascending order.
    void scan(std::string_view from, Visitor visit, const void* context) const;
    // Visits the keys < end (all if it is empty), in descending order. `start` is one past the first slot.
    void scan_back(std::string_view end, Visitor visit, const void* context) const;

 private:
    Link root_;
    size_t size_ = 0;
};

template <class T>
struct TableTree::NodeOf final : Node {
    NodeOf() : Node(!std::is_same_v<T, Link>) {}
    NodeOf(const NodeOf&) = default;
    // Copying or destroying a node updates each slot's reference count, so both prefetch the slots.
    ~NodeOf() override { prefetch_slots(0, keys.size()); }
    static Node* make() { return new NodeOf; }
    Node* copy() const override {
        prefetch_slots(0, keys.size());
        return new NodeOf(*this);
    }
    void move_slots(size_t first, Node& target, size_t to) override {
        auto& destination = static_cast<NodeOf&>(target).slots;
        if (to < first) destination[to] = T();  // the only overwritten slot that can hold a value
        const size_t count = keys.size() - first;
        for (size_t moved = 0; moved < count; ++moved) {
            const size_t offset = to < first ? moved : count - 1 - moved;
            using std::swap;
            swap(destination[to + offset], slots[first + offset]);
        }
    }
    void prefetch_slots(size_t first, size_t end) const override {
        for (; first < end; ++first) {
            if constexpr (std::is_same_v<T, Link>) {
                __builtin_prefetch(slots[first].get());
            } else if constexpr (requires { slots[first].use_count(); }) {
                // make_shared() puts the reference counts just before the object.
                if (slots[first]) __builtin_prefetch(reinterpret_cast<const char*>(slots[first].get()) - 8);
            }
        }
    }

    std::array<T, TableKeys::kMax> slots{};
};

// Builds a tree from keys in ascending order, much faster than edit().
class TableTree::Builder {
 public:
    Position add(std::string_view key, MakeLeaf make_leaf);
    TableTree take() &&;

 private:
    std::vector<Link> leaves_;
    size_t size_ = 0;
};

}  // namespace drover::server
