// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/state_store.h"

#include <bitset>

namespace drover::server {

namespace watch {
namespace {
// Numbers of tables and groups are small: one character each.
std::string key(char kind, TableId id, size_t group, std::string_view of) {
    std::string out = {kind, static_cast<char>(id), static_cast<char>(group)};
    out.append(of);
    return out;
}
}  // namespace
std::string table(TableId id) {
    return key('t', id, 0, {});
}
std::string row(TableId id, std::string_view of) {
    return key('r', id, 0, of);
}
std::string group(TableId id, size_t group, std::string_view of) {
    return key('g', id, group, of);
}
std::string client(std::string_view node_id) {
    return key('c', TableId::Allocs, 0, node_id);
}
}  // namespace watch

namespace {

constexpr size_t kKindBytes = 3;  // at the beginning of a key

// Only of the kinds that somebody waits for: most changes concern nobody's rows or groups.
boost::unordered_flat_set<std::string> keys_of(const Changes& changes,
                                               const std::map<std::string, size_t>& kinds) {
    boost::unordered_flat_set<std::string> keys;
    std::bitset<kTables> seen, watches_groups;
    for (const auto& [kind, count] : kinds)
        if (kind[0] == 'g') watches_groups.set(static_cast<size_t>(kind[1]));
    for (const auto& change : changes)
        visit(change, [&]<class T>(T, const auto* before, const auto* after) {
            const auto& row = after ? *after : *before;
            if (!seen[static_cast<size_t>(T::kId)]) keys.insert(watch::table(T::kId));
            seen.set(static_cast<size_t>(T::kId));
            if (kinds.contains(watch::row<T>(""))) keys.insert(watch::row<T>(T::key(row)));
            for (const auto* one : {before, after}) {  // it may have left a group
                if (!one || !watches_groups[static_cast<size_t>(T::kId)]) continue;
                const auto groups = T::groups(*one);
                for (size_t i = 0; i < groups.size(); ++i)
                    if (kinds.contains(watch::group(T::kId, i, "")))
                        keys.insert(watch::group(T::kId, i, groups[i]));
            }
            if constexpr (std::is_same_v<T, Allocs>) {
                if (is_placement(before, after)) keys.insert(watch::client(row.brief.node_id));
            } else if constexpr (std::is_same_v<T, Nodes>) {
                keys.insert(watch::client(row.id()));
            } else if constexpr (std::is_same_v<T, Volumes>) {
                for (const auto* one : {before, after})
                    if (one) keys.insert(watch::client(one->node_id()));
            } else if constexpr (std::is_same_v<T, Prefetches>) {
                keys.insert(watch::client(row.previous_node_id()));
                for (const auto* one : {before, after})
                    if (one) keys.insert(watch::client(one->replacement().node_id()));
            }
        });
    return keys;
}

}  // namespace

StateStore::StateStore(const MemoryBudget& budget)
    : history_(budget.event_buffer()), state_(std::make_shared<const State>()) {}

StatePtr StateStore::snapshot() const {
    std::unique_lock lock(mutex_);
    restored_.wait(lock, [this] { return state_ != nullptr; });
    return state_;
}

void StateStore::withdraw() {
    StatePtr old;  // freed outside the lock
    {
        const std::lock_guard lock(mutex_);
        old.swap(state_);
    }
    history_.restart(old->index);
    changed_jobs_.restart(std::make_shared<const State>());
}

void StateStore::publish(StatePtr state, const Changes& changes) {
    history_.add(changes);
    changed_jobs_.add(state, changes);
    StatePtr old;  // freed outside the lock
    std::map<std::string, size_t> kinds;
    uint64_t later = 0;  // who watches from this id on has seen the new state
    {
        const std::lock_guard lock(mutex_);
        old = std::exchange(state_, std::move(state));
        kinds = kinds_;
        later = next_id_;
    }
    if (kinds.empty()) return;
    const auto keys = keys_of(changes, kinds);
    std::vector<std::function<void()>> fires;
    {
        std::lock_guard lock(mutex_);
        std::vector<uint64_t> ids;
        for (const auto& key : keys)
            if (auto found = by_key_.find(key); found != by_key_.end())
                ids.insert(ids.end(), found->second.begin(), found->second.end());
        for (auto id : ids) {
            auto found = waiters_.find(id);
            if (found == waiters_.end() || id >= later) continue;  // the first: named by two keys
            fires.push_back(std::move(found->second.fire));
            drop(id);
        }
    }
    for (auto& fire : fires) fire();
}

void StateStore::restore(StatePtr state) {
    history_.restart(state->index);
    changed_jobs_.restart(state);
    decltype(waiters_) waiters;
    StatePtr old;  // freed outside the lock
    {
        std::lock_guard lock(mutex_);
        old = std::exchange(state_, std::move(state));
        waiters.swap(waiters_);
        by_key_.clear();
        kinds_.clear();
    }
    restored_.notify_all();
    for (auto& [id, waiter] : waiters) waiter.fire();
}

uint64_t StateStore::watch(std::vector<std::string> keys, std::function<void()> fire) {
    std::lock_guard lock(mutex_);
    const auto id = next_id_++;
    for (const auto& key : keys) {
        by_key_[key].insert(id);
        ++kinds_[key.substr(0, kKindBytes)];
    }
    waiters_.emplace(id, Waiter{std::move(keys), std::move(fire)});
    return id;
}

void StateStore::unwatch(uint64_t id) {
    std::lock_guard lock(mutex_);
    drop(id);
}

void StateStore::drop(uint64_t id) {
    auto found = waiters_.find(id);
    if (found == waiters_.end()) return;
    for (const auto& key : found->second.keys) {
        if (const auto kind = kinds_.find(key.substr(0, kKindBytes)); --kind->second == 0) kinds_.erase(kind);
        auto ids = by_key_.find(key);
        if (ids == by_key_.end()) continue;
        ids->second.erase(id);
        if (ids->second.empty()) by_key_.erase(ids);
    }
    waiters_.erase(found);
}

size_t StateStore::watchers() const {
    std::lock_guard lock(mutex_);
    return waiters_.size();
}

}  // namespace drover::server
