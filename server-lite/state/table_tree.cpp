// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/table_tree.h"

#include <utility>

namespace drover::server {
namespace {

using TreeNode = TableTree::Node;
using TreeLink = TableTree::Link;
using Branch = TableTree::NodeOf<TreeLink>;

TreeLink& child_of(TreeNode& branch, size_t slot) {
    return static_cast<Branch&>(branch).slots[slot];
}

bool is_full(const TreeNode& node) {
    return node.keys.size() == TableKeys::kMax;
}

// Prefetches a whole node, so that reading its slots after its keys causes no second cache miss.
TreeNode* prefetched(const TreeLink& link) {
    constexpr size_t kCacheLine = 64;
    constexpr size_t kLeafBytes = sizeof(TableTree::NodeOf<std::shared_ptr<void>>);
    for (size_t offset = 0; offset < kLeafBytes; offset += kCacheLine)
        __builtin_prefetch(reinterpret_cast<const char*>(link.get()) + offset);
    return link.get();
}

TreeNode* descend(TreeNode& branch, std::string_view key) {
    return prefetched(child_of(branch, branch.keys.last_up_to(key)));
}

// Replaces the node with a copy if another tree shares it.
TreeNode& unshare(TreeLink& link) {
    if (link->use_count() > 1) link = link->copy();
    return *link;
}

void insert_slot(TreeNode& node, size_t slot, std::string_view key) {
    node.move_slots(slot, node, slot + 1);
    node.keys.insert(slot, key);
}

// Moves the upper half of a full child to a new sibling.
void split_child(TreeNode& parent, size_t slot, TableTree::MakeLeaf make_leaf) {
    constexpr size_t kHalf = TableKeys::kMax / 2;
    TreeNode& lower = unshare(child_of(parent, slot));
    TreeLink upper(lower.is_leaf ? make_leaf() : Branch::make());
    lower.move_slots(kHalf, *upper, 0);
    lower.keys.move_to(upper->keys, kHalf);
    insert_slot(parent, slot + 1, upper->keys[0]);
    child_of(parent, slot + 1) = std::move(upper);
}

// Erases a key that exists. Returns whether the subtree is now empty.
bool erase_below(TreeLink& link, std::string_view key) {
    TreeNode& node = unshare(link);
    const size_t slot = node.is_leaf ? node.keys.below(key) : node.keys.last_up_to(key);
    if (node.is_leaf || erase_below(child_of(node, slot), key)) {
        node.move_slots(slot + 1, node, slot);
        node.keys.erase(slot);
    }
    return node.keys.size() == 0;
}

void collect_keys(TreeNode& node, std::vector<std::string_view>& out) {
    for (size_t slot = 0; slot < node.keys.size(); ++slot) {
        if (node.is_leaf)
            out.push_back(node.keys[slot]);
        else
            collect_keys(*child_of(node, slot), out);
    }
}

bool walk(TreeNode& node, std::string_view from, TableTree::Visitor visit, const void* context) {
    const size_t size = node.keys.size();
    if (node.is_leaf) {
        node.prefetch_slots(0, size);
        return visit(context, {&node, from.empty() ? 0 : node.keys.below(from)});
    }
    for (size_t slot = from.empty() ? 0 : node.keys.last_up_to(from); slot < size; ++slot) {
        if (slot + 1 < size) prefetched(child_of(node, slot + 1));
        if (!walk(*child_of(node, slot), std::exchange(from, {}), visit, context)) return false;
    }
    return true;
}

bool walk_back(TreeNode& node, std::string_view end, TableTree::Visitor visit, const void* context) {
    if (node.is_leaf) return visit(context, {&node, end.empty() ? node.keys.size() : node.keys.below(end)});
    for (size_t slot = end.empty() ? node.keys.size() : node.keys.last_up_to(end) + 1; slot-- > 0;)
        if (!walk_back(*child_of(node, slot), std::exchange(end, {}), visit, context)) return false;
    return true;
}

// Appends a key to a level that is being built, and leaves space for later insertions in each node.
TableTree::Position append_key(std::vector<TreeLink>& level, std::string_view key, TreeNode* (*make_node)()) {
    constexpr size_t kFill = TableKeys::kMax * 3 / 4;
    if (level.empty() || level.back()->keys.size() == kFill) {
        level.emplace_back(make_node());
        if (level.size() > 1) level.back()->keys.reserve(kFill * key.size());  // many tables stay tiny
    }
    const size_t slot = level.back()->keys.size();
    level.back()->keys.insert(slot, key);
    return {level.back().get(), slot};
}

}  // namespace

TableTree::Node::Node(const Node&) = default;
TableTree::Node::~Node() = default;

TableTree::Position TableTree::find(std::string_view key) const {
    if (!root_) return {};
    Node* node = root_.get();
    while (!node->is_leaf) node = descend(*node, key);
    const size_t slot = node->keys.below(key);
    return {node->keys.has_at(slot, key) ? node : nullptr, slot};
}

// Splits full nodes on the way down, so that each parent has space for another child.
TableTree::Position TableTree::edit(std::string_view key, MakeLeaf make_leaf) {
    if (!root_) root_ = make_leaf();
    if (is_full(*root_)) {
        Link below = std::exchange(root_, Branch::make());
        insert_slot(*root_, 0, "");
        child_of(*root_, 0) = std::move(below);
    }
    Node* node = &unshare(root_);
    while (!node->is_leaf) {
        size_t slot = node->keys.last_up_to(key);
        if (is_full(*prefetched(child_of(*node, slot)))) {
            split_child(*node, slot, make_leaf);
            if (key >= node->keys[slot + 1]) ++slot;
        }
        node = &unshare(child_of(*node, slot));
    }
    const size_t slot = node->keys.below(key);
    if (!node->keys.has_at(slot, key)) {
        insert_slot(*node, slot, key);
        ++size_;
    }
    return {node, slot};
}

bool TableTree::erase(std::string_view key) {
    if (!find(key).leaf) return false;
    if (erase_below(root_, key)) root_.reset();
    while (root_ && !root_->is_leaf && root_->keys.size() == 1) root_ = Link(child_of(*root_, 0));
    --size_;
    return true;
}

void TableTree::prefetch(std::span<const std::string_view> keys) const {
    if (!root_ || keys.size() < 2) return;
    const size_t count = std::min(keys.size(), kPrefetchKeysMax);
    std::array<Node*, kPrefetchKeysMax> nodes;
    nodes.fill(root_.get());
    while (!nodes[0]->is_leaf)  // all leaves have the same depth
        for (size_t i = 0; i < count; ++i) nodes[i] = descend(*nodes[i], keys[i]);
    for (size_t i = 0; i < count; ++i) {
        const size_t slot = nodes[i]->keys.near(keys[i]);
        __builtin_prefetch(nodes[i]->keys[slot].data());
        nodes[i]->prefetch_slots(slot, slot + 1);
    }
}

std::vector<std::string_view> TableTree::keys() const {
    std::vector<std::string_view> out;
    out.reserve(size_);
    if (root_) collect_keys(*root_, out);
    return out;
}

void TableTree::scan(std::string_view from, Visitor visit, const void* context) const {
    if (root_) walk(*root_, from, visit, context);
}

void TableTree::scan_back(std::string_view end, Visitor visit, const void* context) const {
    if (root_) walk_back(*root_, end, visit, context);
}

TableTree::Position TableTree::Builder::add(std::string_view key, MakeLeaf make_leaf) {
    ++size_;
    return append_key(leaves_, key, make_leaf);
}

TableTree TableTree::Builder::take() && {
    auto level = std::move(leaves_);
    while (level.size() > 1) {
        for (const Link& child : std::exchange(level, {})) {
            const auto [branch, slot] = append_key(level, child->keys[0], Branch::make);
            child_of(*branch, slot) = child;
        }
    }
    TableTree tree;
    if (!level.empty()) tree.root_ = level.front();
    tree.size_ = size_;
    return tree;
}

}  // namespace drover::server
