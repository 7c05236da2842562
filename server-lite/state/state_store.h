// SPDX-License-Identifier: Apache-2.0
// StateStore: the current State, and who waits for it to change. Written by the apply thread alone; read from
// any thread: a reader takes a snapshot and never blocks the writer. Watchers are told once, by key.
#pragma once
#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "server-lite/runtime/memory_budget.h"
#include "server-lite/state/changed_jobs.h"
#include "server-lite/state/history.h"
#include "server-lite/state/state.h"

namespace drover::server {

// What one can wait for: any change of a table, of one row, of the rows of a group.
namespace watch {
std::string table(TableId id);
std::string row(TableId id, std::string_view key);
std::string group(TableId id, size_t group, std::string_view of);
template <class T>
std::string row(std::string_view key) {
    return row(T::kId, key);
}
template <class T>
std::string group(typename T::Group group, std::string_view of) {
    return watch::group(T::kId, group, of);
}
// Of what a node's client has to hear of: the node, its volumes, and what is desired of its allocations.
std::string client(std::string_view node_id);
}  // namespace watch

class StateStore {
 public:
    explicit StateStore(const MemoryBudget& budget = {});
    StatePtr snapshot() const;
    void publish(StatePtr state, const Changes& changes);
    void restore(StatePtr state);  // one that was read from a snapshot: whoever waits for anything looks anew
    // Frees the state to make room for its successor. snapshot() blocks until restore() is called.
    void withdraw();
    const History& history() const { return history_; }
    ChangedJobs::Batch take_changed_jobs() const { return changed_jobs_.take(); }

    // `fire` is called once, on the apply thread, after the first change of one of the keys; it must not
    // block. Watch first, then take the snapshot to look at: nothing is missed.
    uint64_t watch(std::vector<std::string> keys, std::function<void()> fire);
    // After it returns, `fire` is not called any more (unless it has been).
    void unwatch(uint64_t id);
    size_t watchers() const;

 private:
    struct Waiter {
        std::vector<std::string> keys;
        std::function<void()> fire;
    };
    History history_;
    mutable ChangedJobs changed_jobs_;
    mutable std::mutex mutex_;
    mutable std::condition_variable restored_;
    StatePtr state_;  // null while it is withdrawn
    uint64_t next_id_ = 1;
    boost::unordered_flat_map<uint64_t, Waiter> waiters_;
    boost::unordered_flat_map<std::string, boost::unordered_flat_set<uint64_t>> by_key_;

    // How many of those begin alike: are of one table, its rows, or one of its groups.
    std::map<std::string, size_t> kinds_;

    void drop(uint64_t id);
};

}  // namespace drover::server
