// SPDX-License-Identifier: Apache-2.0
// Table<V>: a persistent ordered map from string keys. Copying one is O(1) (that is a snapshot); a change
// copies what other tables have too of the path to it, so readers of older copies never see it and never
// wait. V must be cheap to copy (a shared_ptr to something immutable, or a Table).
//
// A B+ tree: with millions of rows the time goes to waiting for memory, once for each level. Nodes are split
// when they are full and dropped when they are empty, never merged; the depth stays logarithmic in the number
// of keys that were ever put.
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
        if (items.empty()) return;
        auto level = nodes_of(items, &Node::rows);
        while (level.size() > 1) level = nodes_of(level, &Node::children);
        root_ = std::move(level.front().second);
    }

    size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }

    // Whether it is a copy of the other, and neither has changed since.
    bool same_as(const Table& other) const { return root_ == other.root_; }

    // What find() and edit() answer is good until this table is changed again.
    const V* find(std::string_view key) const {
        if (!root_) return nullptr;
        const Sought sought(key);
        const Node* node = root_.get();
        while (!node->children.empty()) node = node->children[child_for(*node, sought)].value.get();
        const auto found = row_for(node->rows, sought);
        return found != node->rows.end() && sought.place(*found) == 0 ? &found->value : nullptr;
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
        if (erase_below(root_, Sought(key))) root_.reset();
        while (root_ && root_->children.size() == 1) root_ = Link(root_->children.front().value);
        --size_;
        return true;
    }

    // Calls fn(key, value) in key order for all keys >= from, until it answers false.
    template <class Fn>
    void scan(std::string_view from, Fn&& fn) const {
        if (root_) walk(*root_, from, fn);
    }

    // All keys that start with `prefix`; fn may answer void, or false to end.
    template <class Fn>
    void scan_prefix(std::string_view prefix, Fn&& fn) const {
        scan(prefix, [&](const std::string& key, const V& value) {
            if (!prefix.empty() && !std::string_view(key).starts_with(prefix)) return false;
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
    static constexpr size_t kSlots = 16;  // of a full node

    // The first eight bytes as a number. It tells most keys apart without reading them, which in a large
    // table is two misses of the cache each.
    static uint64_t head_of(std::string_view key) {
        char bytes[8] = {};
        key.copy(bytes, sizeof bytes);
        return boost::endian::load_big_u64(reinterpret_cast<const unsigned char*>(bytes));
    }

    template <class T>
    struct Slot {
        uint64_t head;
        TableKey key;
        [[no_unique_address]] T value;
    };
    struct Sought {
        explicit Sought(std::string_view text) : key(text), head(head_of(text)) {}
        // As key.compare(*slot.key).
        template <class T>
        int place(const Slot<T>& slot) const {
            return head == slot.head ? key.compare(*slot.key) : head < slot.head ? -1 : 1;
        }
        std::string_view key;
        uint64_t head;
    };

    struct Node;
    using Link = boost::intrusive_ptr<Node>;
    // A leaf has rows, any other node has children. No key below a child is less than the child's, but for
    // the first child: its key means nothing.
    struct Node : boost::intrusive_ref_counter<Node> {
        Node() = default;
        Node(const Node& other)
            : boost::intrusive_ref_counter<Node>(),
              rows(copied(other.rows)),
              children(copied(other.children)) {}
        ~Node() {
            fetch_counts(rows);
            fetch_counts(children);
        }
        bool full() const { return rows.size() + children.size() == kSlots; }
        std::vector<Slot<V>> rows;
        std::vector<Slot<Link>> children;
    };

    // Copying or dropping a node changes a count of references for each key and value, one after the other.
    // This has the memory of all of them on its way at once.
    template <class T>
    static void fetch_counts(const std::vector<Slot<T>>& slots) {
        // make_shared() puts the counts just before the object.
        const auto fetch_shared = [](const void* object) {
            if (object) __builtin_prefetch(static_cast<const char*>(object) - 8);
        };
        for (const auto& slot : slots) {
            fetch_shared(slot.key.get());
            if constexpr (std::is_same_v<T, Link>)
                __builtin_prefetch(slot.value.get());
            else if constexpr (requires { slot.value.use_count(); })
                fetch_shared(slot.value.get());
        }
    }
    template <class T>
    static std::vector<Slot<T>> copied(const std::vector<Slot<T>>& slots) {
        std::vector<Slot<T>> copy;
        if (slots.empty()) return copy;
        fetch_counts(slots);
        copy.reserve(std::min(slots.size() + 1, kSlots));  // most copies are made for one more
        copy.assign(slots.begin(), slots.end());
        return copy;
    }

    // What `link` leads to, to be changed: a copy if another table has it too.
    static Node& own(Link& link) {
        if (link->use_count() > 1) link = new Node(*link);
        return *link;
    }

    static size_t child_for(const Node& node, const Sought& sought) {
        const auto behind = first_from(node.children.begin() + 1, node.children.end(), sought, 0);
        return static_cast<size_t>(behind - node.children.begin()) - 1;
    }
    template <class Rows>
    static auto row_for(Rows& rows, const Sought& sought) {
        return first_from(rows.begin(), rows.end(), sought, 1);
    }
    // The first slot for which place() is less than `limit`. Goes through the heads in order, so that the
    // processor fetches them ahead.
    template <class It>
    static It first_from(It first, It last, const Sought& sought, int limit) {
        while (first != last && first->head < sought.head) ++first;
        It ties = first;
        while (ties != last && ties->head == sought.head) ++ties;
        return std::partition_point(first, ties,
                                    [&](const auto& slot) { return sought.place(slot) >= limit; });
    }

    // The nodes that hold these, each with its first key. They have room for a few more.
    template <class T>
    static std::vector<std::pair<TableKey, Link>> nodes_of(std::vector<std::pair<TableKey, T>>& items,
                                                           std::vector<Slot<T>> Node::*slots) {
        constexpr size_t kFill = kSlots * 3 / 4;
        std::vector<std::pair<TableKey, Link>> nodes;
        nodes.reserve(items.size() / kFill + 1);
        for (size_t i = 0; i < items.size(); ++i) {
            if (i + 8 < items.size()) {  // for head_of()
                __builtin_prefetch(items[i + 8].first.get());
                __builtin_prefetch(items[i + 4].first->data());
            }
            auto& [key, value] = items[i];
            if (i % kFill == 0)
                (*nodes.emplace_back(key, new Node).second.*slots).reserve(std::min(kFill, items.size() - i));
            (*nodes.back().second.*slots).push_back({head_of(*key), std::move(key), std::move(value)});
        }
        return nodes;
    }

    // Moves the upper half of a full child to a new one behind it.
    static void split(Node& parent, size_t child) {
        Node& lower = own(parent.children[child].value);
        const Link upper(new Node);
        const auto halve = [&](auto& from, auto& to) {
            const auto middle = from.begin() + kSlots / 2;
            to.assign(std::make_move_iterator(middle), std::make_move_iterator(from.end()));
            from.erase(middle, from.end());
            parent.children.insert(parent.children.begin() + static_cast<std::ptrdiff_t>(child) + 1,
                                   {to.front().head, to.front().key, upper});
        };
        lower.rows.empty() ? halve(lower.children, upper->children) : halve(lower.rows, upper->rows);
    }

    // Splits full nodes on the way down, so that each parent has room for one more child.
    template <class MakeKey>
    V& value_of(std::string_view key, const MakeKey& make_key) {
        const Sought sought(key);
        if (!root_) root_ = new Node;
        if (root_->full()) {
            Link below = std::exchange(root_, new Node);
            root_->children.push_back({0, nullptr, std::move(below)});
        }
        Node* node = &own(root_);
        while (!node->children.empty()) {
            size_t child = child_for(*node, sought);
            if (node->children[child].value->full()) {
                split(*node, child);
                if (sought.place(node->children[child + 1]) >= 0) ++child;
            }
            node = &own(node->children[child].value);
        }
        const auto found = row_for(node->rows, sought);
        if (found != node->rows.end() && sought.place(*found) == 0) return found->value;
        ++size_;
        return node->rows.insert(found, {sought.head, make_key(), V()})->value;
    }

    // The key is there. Answers whether nothing is left below `link`.
    static bool erase_below(Link& link, const Sought& sought) {
        Node& node = own(link);
        if (node.children.empty()) {
            node.rows.erase(row_for(node.rows, sought));
            return node.rows.empty();
        }
        const auto child = node.children.begin() + static_cast<std::ptrdiff_t>(child_for(node, sought));
        if (erase_below(child->value, sought)) node.children.erase(child);
        return node.children.empty();
    }

    template <class Fn>
    static bool walk(const Node& node, std::string_view from, Fn& fn) {
        if (node.children.empty()) {
            fetch_counts(node.rows);  // and with them the beginning of each row
            const auto first = from.empty() ? node.rows.begin() : row_for(node.rows, Sought(from));
            return std::all_of(first, node.rows.end(),
                               [&](const auto& row) { return fn(*row.key, row.value); });
        }
        for (size_t i = from.empty() ? 0 : child_for(node, Sought(from)); i < node.children.size(); ++i)
            if (!walk(*node.children[i].value, std::exchange(from, {}), fn)) return false;
        return true;
    }

    Link root_;
    size_t size_ = 0;
};

}  // namespace drover::server
