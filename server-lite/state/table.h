// SPDX-License-Identifier: Apache-2.0
// Table<V>: a persistent ordered map from string keys. Copying one is O(1) (that is a snapshot); a change
// copies what other tables have too of the path to it, so readers of older copies never see it and never
// wait. A treap whose priorities are hashes of the keys: its depth does not depend on their order. V must be
// cheap to copy (a shared_ptr to something immutable, or a Table).
#pragma once
#include <algorithm>
#include <boost/endian/conversion.hpp>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace drover::server {

using TableKey = std::shared_ptr<const std::string>;  // tables may share them

template <class V>
class Table {
 public:
    Table() = default;
    // Of all these at once, in far less time than one by one. The keys are in order, and each comes once.
    explicit Table(std::vector<std::pair<TableKey, V>> items) : size_(items.size()) {
        // The nodes from the root to the last key so far. A new one goes below those of higher priority, and
        // the others become its left side.
        std::vector<Link> right;
        for (auto& [key, value] : items) {
            Link node(new Node(std::move(key), std::move(value)));
            while (!right.empty() && right.back()->priority < node->priority) {
                node->left = std::move(right.back());
                right.pop_back();
            }
            if (!right.empty()) right.back()->right = node;
            right.push_back(std::move(node));
        }
        if (!right.empty()) root_ = std::move(right.front());
    }

    size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }

    // Whether it is a copy of the other, and neither has changed since.
    bool same_as(const Table& other) const { return root_ == other.root_; }

    const V* find(std::string_view key) const {
        const uint64_t head = head_of(key);
        for (const Node* node = root_.get(); node != nullptr;) {
            const int order = node->place_of(key, head);
            if (order == 0) return &node->value;
            node = order < 0 ? node->left.get() : node->right.get();
        }
        return nullptr;
    }

    // The value of this table alone, to be changed; a new one if there was none.
    V& edit(std::string_view key) {
        return value_of(key, [&] { return std::make_shared<const std::string>(key); });
    }
    V& edit(const TableKey& key) {
        return value_of(*key, [&] { return key; });
    }
    void set(std::string_view key, V value) { edit(key) = std::move(value); }

    bool erase(std::string_view key) {
        if (find(key) == nullptr) return false;
        Link* at = &root_;
        while (const int order = (*at)->place_of(key, head_of(key))) {
            Node& node = own(*at);
            at = order < 0 ? &node.left : &node.right;
        }
        Link less = (*at)->left, more = (*at)->right;
        at->reset();
        while (less && more) {
            const bool first = less->priority >= more->priority;
            Link& top = first ? less : more;
            Node& node = own(top);
            *at = std::move(top);
            at = first ? &node.right : &node.left;
            top = std::move(*at);
        }
        *at = less ? std::move(less) : std::move(more);
        --size_;
        return true;
    }

    // Calls fn(key, value) in key order for all keys >= from, until it answers false.
    template <class Fn>
    void scan(std::string_view from, Fn&& fn) const {
        walk(root_.get(), from, fn);
    }

    // All keys that start with `prefix`; fn may answer void, or false to end.
    template <class Fn>
    void scan_prefix(std::string_view prefix, Fn&& fn) const {
        scan(prefix, [&](const std::string& key, const V& value) {
            if (!std::string_view(key).starts_with(prefix)) return false;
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
    static uint32_t priority_of(std::string_view key) {
        return static_cast<uint32_t>(std::hash<std::string_view>()(key));
    }
    // The first eight bytes as a number. It tells most keys apart without reading them, which in a large
    // table is two misses of the cache at each step.
    static uint64_t head_of(std::string_view key) {
        char bytes[8] = {};
        key.copy(bytes, sizeof bytes);
        return boost::endian::load_big_u64(reinterpret_cast<const unsigned char*>(bytes));
    }

    struct Node;
    using Link = boost::intrusive_ptr<Node>;
    struct Node : boost::intrusive_ref_counter<Node> {
        Node(TableKey of, V with)
            : priority(priority_of(*of)), head(head_of(*of)), key(std::move(of)), value(std::move(with)) {}
        // As other.compare(*key).
        int place_of(std::string_view other, uint64_t its_head) const {
            return its_head == head ? other.compare(*key) : its_head < head ? -1 : 1;
        }
        uint32_t priority;
        uint64_t head;
        Link left, right;
        TableKey key;
        [[no_unique_address]] V value;
    };

    // What `link` leads to, to be changed: a copy if another table has it too.
    static Node& own(Link& link) {
        if (link->use_count() > 1) link = new Node(*link);
        return *link;
    }

    template <class MakeKey>
    V& value_of(std::string_view key, const MakeKey& make_key) {
        const uint32_t priority = priority_of(key);
        const uint64_t head = head_of(key);
        Link* at = &root_;
        while (*at && (*at)->priority >= priority) {  // below it is nothing of a higher priority
            Node& node = own(*at);
            const int order = node.place_of(key, head);
            if (order == 0) return node.value;
            at = order < 0 ? &node.left : &node.right;
        }
        Link rest = std::exchange(*at, new Node(make_key(), V()));
        Node& fresh = **at;
        Link *less = &fresh.left, *more = &fresh.right;
        while (rest) {  // parted by the key
            Node& node = own(rest);
            const bool before = node.place_of(key, head) > 0;
            Link& inner = before ? node.right : node.left;
            Link next = std::move(inner);
            *(before ? less : more) = std::move(rest);
            (before ? less : more) = &inner;
            rest = std::move(next);
        }
        ++size_;
        return fresh.value;
    }

    template <class Fn>
    static bool walk(const Node* node, std::string_view from, Fn& fn) {
        if (node == nullptr) return true;
        if (from.empty() || std::string_view(*node->key) >= from) {
            if (!walk(node->left.get(), from, fn)) return false;
            if (!fn(*node->key, node->value)) return false;
        }
        return walk(node->right.get(), from, fn);
    }

    Link root_;
    size_t size_ = 0;
};

}  // namespace drover::server
