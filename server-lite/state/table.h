// SPDX-License-Identifier: Apache-2.0
// Table<V>: a persistent ordered map from string keys. Copying one is O(1) (that is a snapshot); a change
// copies what other tables have too of the path to it, so readers of older copies never see it and never
// wait. V must be cheap to copy (a shared_ptr to something immutable, or a Table).
//
// A B+ tree: with millions of rows the time goes to waiting for memory, once for each level. Nodes are split
// when they are full and dropped when they are empty, never merged; the depth stays logarithmic in the number
// of keys that were ever put.
#pragma once
#include <boost/container/static_vector.hpp>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "server-lite/state/table_keys.h"

namespace drover::server {

template <class V>
class Table {
 public:
    class Builder;

    size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }

    // Whether it is a copy of the other, and neither has changed since.
    bool same_as(const Table& other) const { return root_ == other.root_; }

    // What find() and edit() answer, and the keys that scans show, are good until this table is changed.
    const V* find(std::string_view key) const {
        if (!root_) return nullptr;
        const Node* node = root_.get();
        while (!node->is_leaf) node = fetched(slots<Link>(*node)[node->keys.last_up_to(key)]);
        const size_t at = node->keys.below(key);
        return node->keys.has_at(at, key) ? &slots<V>(*node)[at] : nullptr;
    }

    // The value of this table alone, to be changed; a new one if there was none. Splits full nodes on the way
    // down, so that each parent has room for one more child.
    V& edit(std::string_view key) {
        if (!root_) root_ = new NodeOf<V>;
        if (root_->full()) {
            Link below = std::exchange(root_, new NodeOf<Link>);
            insert(*root_, 0, "", std::move(below));
        }
        Node* node = &own(root_);
        while (!node->is_leaf) {
            size_t at = node->keys.last_up_to(key);
            if (const Node* child = fetched(slots<Link>(*node)[at]); child->full()) {
                child->is_leaf ? split<V>(*node, at) : split<Link>(*node, at);
                if (key >= node->keys[at + 1]) ++at;
            }
            node = &own(slots<Link>(*node)[at]);
        }
        const size_t at = node->keys.below(key);
        if (!node->keys.has_at(at, key)) {
            insert(*node, at, key, V());
            ++size_;
        }
        return slots<V>(*node)[at];
    }
    void set(std::string_view key, V value) { edit(key) = std::move(value); }

    // Calls fn(item) for each item in order, and fn may change the table. Has the places of the next few,
    // key_of(item), on their way from memory together; one find() after the other would wait for each.
    template <class Items, class KeyOf, class Fn>
    void each_near(Items& items, const KeyOf& key_of, const Fn& fn) const {
        for (auto item = items.begin(); item != items.end();) {
            Paths paths;
            for (auto next = item; next != items.end() && paths.size() < paths.capacity(); ++next)
                paths.emplace_back(std::invoke(key_of, *next), root_.get());
            if (root_ && paths.size() > 1) follow(paths);
            for (size_t i = 0; i < paths.size(); ++i) fn(*item++);
        }
    }

    bool erase(std::string_view key) {
        if (find(key) == nullptr) return false;
        if (erase_below(root_, key)) root_.reset();
        while (root_ && !root_->is_leaf && root_->keys.size() == 1) root_ = Link(slots<Link>(*root_).front());
        --size_;
        return true;
    }

    // Calls fn(key, value) in key order for all keys >= from, until it answers false.
    template <class Fn>
    void scan(std::string_view from, Fn&& fn) const {
        if (root_) walk(*root_, from, fn);
    }

    // Calls fn(key, value) in descending order for all keys < end, until it returns false. An empty `end`
    // starts at the last key.
    template <class Fn>
    void scan_back(std::string_view end, const Fn& fn) const {
        if (root_) walk_back(*root_, end, fn);
    }

    // All keys that start with `prefix`; fn may answer void, or false to end.
    template <class Fn>
    void scan_prefix(std::string_view prefix, Fn&& fn) const {
        scan(prefix, [&](std::string_view key, const V& value) {
            if (!prefix.empty() && !key.starts_with(prefix)) return false;
            if constexpr (std::is_void_v<decltype(fn(key, value))>) {
                fn(key, value);
                return true;
            } else {
                return static_cast<bool>(fn(key, value));
            }
        });
    }

    template <class Fn>
    void each(Fn&& fn) const {
        scan_prefix("", std::forward<Fn>(fn));
    }

 private:
    // A leaf is a NodeOf<V>, any other node a NodeOf<Link>. No key below a child is less than the child's,
    // but for the first child: its key means nothing.
    struct Node : boost::intrusive_ref_counter<Node> {
        explicit Node(bool leaf) : is_leaf(leaf) {}
        Node(const Node&) = default;
        virtual ~Node() = default;
        virtual Node* copy() const = 0;
        bool full() const { return keys.size() == TableKeys::kMax; }
        const bool is_leaf;
        TableKeys keys;
    };
    using Link = boost::intrusive_ptr<Node>;
    template <class T>
    struct NodeOf final : Node {
        NodeOf() : Node(std::is_same_v<T, V>) {}
        NodeOf(const NodeOf&) = default;
        ~NodeOf() override { fetch_slots(); }
        Node* copy() const override {
            fetch_slots();
            return new NodeOf(*this);
        }
        // Copying or dropping a node changes a count of references for each slot, one after the other. This
        // has the memory of all of them on its way at once.
        void fetch_slots() const {
            for (const T& slot : slots) fetch_slot(slot);
        }
        boost::container::static_vector<T, TableKeys::kMax> slots;  // one for each key
    };

    template <class T>
    static auto& slots(Node& node) {
        return static_cast<NodeOf<T>&>(node).slots;
    }
    template <class T>
    static const auto& slots(const Node& node) {
        return static_cast<const NodeOf<T>&>(node).slots;
    }

    template <class T>
    static void fetch_slot([[maybe_unused]] const T& slot) {
        if constexpr (std::is_same_v<T, Link>) {
            __builtin_prefetch(slot.get());
        } else if constexpr (requires { slot.use_count(); }) {
            // make_shared() puts the counts just before the object.
            if (slot) __builtin_prefetch(reinterpret_cast<const char*>(slot.get()) - 8);
        }
    }

    // Has all of the node on its way, so that its slots are not waited for after its keys.
    static const Node* fetched(const Link& link) {
        constexpr size_t kCacheLine = 64;
        for (size_t at = 0; at < sizeof(NodeOf<V>); at += kCacheLine)
            __builtin_prefetch(reinterpret_cast<const char*>(link.get()) + at);
        return link.get();
    }

    // Takes all keys down the tree side by side. All leaves are equally deep.
    using Paths = boost::container::static_vector<std::pair<std::string_view, const Node*>, 16>;
    static void follow(Paths& paths) {
        while (!paths.front().second->is_leaf)
            for (auto& [key, node] : paths) node = fetched(slots<Link>(*node)[node->keys.last_up_to(key)]);
        for (const auto& [key, leaf] : paths) {
            const size_t at = leaf->keys.near(key);
            __builtin_prefetch(leaf->keys[at].data());
            fetch_slot(slots<V>(*leaf)[at]);
        }
    }

    // What `link` leads to, to be changed: a copy if another table has it too.
    static Node& own(Link& link) {
        if (link->use_count() > 1) link = link->copy();
        return *link;
    }

    template <class T>
    static void insert(Node& node, size_t at, std::string_view key, T slot) {
        node.keys.insert(at, key);
        slots<T>(node).insert(slots<T>(node).nth(at), std::move(slot));
    }
    template <class T>
    static void remove(Node& node, size_t at) {
        node.keys.erase(at);
        slots<T>(node).erase(slots<T>(node).nth(at));
    }

    // Moves the upper half of a full child to a new one behind it.
    template <class T>
    static void split(Node& parent, size_t child) {
        constexpr size_t kHalf = TableKeys::kMax / 2;
        Node& lower = own(slots<Link>(parent)[child]);
        const Link upper(new NodeOf<T>);
        lower.keys.move_to(upper->keys, kHalf);
        auto& from = slots<T>(lower);
        slots<T>(*upper).assign(std::make_move_iterator(from.nth(kHalf)),
                                std::make_move_iterator(from.end()));
        from.erase(from.nth(kHalf), from.end());
        insert(parent, child + 1, upper->keys[0], upper);
    }

    // The key is there. Answers whether nothing is left below `link`.
    static bool erase_below(Link& link, std::string_view key) {
        Node& node = own(link);
        if (node.is_leaf)
            remove<V>(node, node.keys.below(key));
        else if (const size_t at = node.keys.last_up_to(key); erase_below(slots<Link>(node)[at], key))
            remove<Link>(node, at);
        return node.keys.size() == 0;
    }

    template <class Fn>
    static bool walk(const Node& node, std::string_view from, Fn& fn) {
        const size_t size = node.keys.size();
        if (node.is_leaf) {
            static_cast<const NodeOf<V>&>(node).fetch_slots();  // and with them the beginning of each row
            for (size_t at = from.empty() ? 0 : node.keys.below(from); at < size; ++at)
                if (!fn(node.keys[at], slots<V>(node)[at])) return false;
            return true;
        }
        for (size_t at = from.empty() ? 0 : node.keys.last_up_to(from); at < size; ++at) {
            if (at + 1 < size) fetched(slots<Link>(node)[at + 1]);
            if (!walk(*slots<Link>(node)[at], std::exchange(from, {}), fn)) return false;
        }
        return true;
    }

    template <class Fn>
    static bool walk_back(const Node& node, std::string_view end, const Fn& fn) {
        size_t at = node.keys.size();
        if (!end.empty()) at = node.is_leaf ? node.keys.below(end) : node.keys.last_up_to(end) + 1;
        while (at-- > 0) {
            const bool more = node.is_leaf ? fn(node.keys[at], slots<V>(node)[at])
                                           : walk_back(*slots<Link>(node)[at], std::exchange(end, {}), fn);
            if (!more) return false;
        }
        return true;
    }

    Link root_;
    size_t size_ = 0;
};

// Makes a table of rows that come in the order of their keys, in far less time than edit() would.
template <class V>
class Table<V>::Builder {
 public:
    void add(std::string_view key, V value) {
        append(leaves_, key, std::move(value));
        ++size_;
    }

    Table take() && {
        auto level = std::move(leaves_);
        while (level.size() > 1)
            for (const auto& child : std::exchange(level, {})) append(level, child->keys[0], child);
        Table table;
        if (!level.empty()) table.root_ = level.front();
        table.size_ = size_;
        return table;
    }

 private:
    // Leaves room for a few more in each node.
    template <class T>
    static void append(std::vector<Link>& level, std::string_view key, T slot) {
        constexpr size_t kFill = TableKeys::kMax * 3 / 4;
        if (level.empty() || level.back()->keys.size() == kFill) {
            level.emplace_back(new NodeOf<T>);
            if (level.size() > 1) level.back()->keys.reserve(kFill * key.size());  // many tables stay tiny
        }
        insert(*level.back(), level.back()->keys.size(), key, std::move(slot));
    }

    std::vector<Link> leaves_;
    size_t size_ = 0;
};

}  // namespace drover::server
