// SPDX-License-Identifier: Apache-2.0
// Table<V>: a persistent ordered map from string keys. Copying one is O(1) (that is a snapshot); a change
// copies what other tables have too of the path to it, so readers of older copies never see it and never
// wait. V must be cheap to copy (a shared_ptr to something immutable, or a Table).
#pragma once
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "server-lite/state/table_tree.h"

namespace drover::server {

template <class V>
class Table {
 public:
    class Builder;

    size_t size() const { return tree_.size(); }
    bool empty() const { return size() == 0; }

    // Whether it is a copy of the other, and neither has changed since.
    bool same_as(const Table& other) const { return tree_.same_as(other.tree_); }

    // What find() and edit() answer, and the keys that scans show, are good until this table is changed.
    const V* find(std::string_view key) const {
        const Position at = tree_.find(key);
        return at.leaf ? &value_at(at) : nullptr;
    }

    // Returns a value that only this table has, so that it can be changed. Inserts one if the key is missing.
    V& edit(std::string_view key) { return value_at(tree_.edit(key, Leaf::make)); }
    void set(std::string_view key, V value) { edit(key) = std::move(value); }

    // Calls fn(item) for each item in order, and fn may change the table. Has the places of the next few,
    // key_of(item), on their way from memory together; one find() after the other would wait for each.
    template <class Items, class KeyOf, class Fn>
    void each_near(Items& items, const KeyOf& key_of, const Fn& fn) const {
        for (auto item = items.begin(); item != items.end();) {
            std::array<std::string_view, TableTree::kPrefetchKeysMax> keys;
            size_t count = 0;
            for (auto next = item; next != items.end() && count < keys.size(); ++next)
                keys[count++] = std::invoke(key_of, *next);
            tree_.prefetch({keys.data(), count});
            while (count-- > 0) fn(*item++);
        }
    }

    bool erase(std::string_view key) { return tree_.erase(key); }

    // Calls fn(key, value) in key order for all keys >= from, until it answers false.
    template <class Fn>
    void scan(std::string_view from, const Fn& fn) const {
        const auto visit = [](const void* context, Position at) {
            for (const size_t end = at.leaf->keys.size(); at.slot < end; ++at.slot)
                if (!(*static_cast<const Fn*>(context))(at.leaf->keys[at.slot], std::as_const(value_at(at))))
                    return false;
            return true;
        };
        tree_.scan(from, visit, &fn);
    }

    // Calls fn(key, value) in descending order for all keys < end, until it returns false. An empty `end`
    // starts at the last key.
    template <class Fn>
    void scan_back(std::string_view end, const Fn& fn) const {
        const auto visit = [](const void* context, Position at) {
            while (at.slot-- > 0)
                if (!(*static_cast<const Fn*>(context))(at.leaf->keys[at.slot], std::as_const(value_at(at))))
                    return false;
            return true;
        };
        tree_.scan_back(end, visit, &fn);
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

    const TableTree& tree() const { return tree_; }

 private:
    using Leaf = TableTree::NodeOf<V>;
    using Position = TableTree::Position;

    static V& value_at(Position at) { return static_cast<Leaf*>(at.leaf)->slots[at.slot]; }

    TableTree tree_;
};

// Makes a table of rows that come in the order of their keys, in far less time than edit() would.
template <class V>
class Table<V>::Builder {
 public:
    void add(std::string_view key, V value) { value_at(builder_.add(key, Leaf::make)) = std::move(value); }

    Table take() && {
        Table table;
        table.tree_ = std::move(builder_).take();
        return table;
    }

 private:
    TableTree::Builder builder_;
};

}  // namespace drover::server
