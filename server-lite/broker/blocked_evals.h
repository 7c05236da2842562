// SPDX-License-Identifier: Apache-2.0
// BlockedEvals: evaluations that wait for room, but for those of BatchQueue. One per job; each says which
// computed node classes could never help it, or that it waits for a quota. Room in a class or a quota
// releases those that it may help, also when the room came while the evaluation was being processed (indexes
// tell), when the owner asks for it. Thread-safe; holds nothing that the state does not.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

// Whether a node of this class could ever take what the evaluation waits to place.
bool may_help(const model::Evaluation& eval, const std::string& computed_class);

class BlockedEvals {
 public:
    // `release` is called without the lock with evaluations to enqueue; `attention` when there are duplicates
    // to take.
    BlockedEvals(std::function<void(std::vector<EvalPtr>)> release, std::function<void()> attention)
        : release_(std::move(release)), attention_(std::move(attention)) {}

    void set_enabled(bool enabled);
    void block(EvalPtr eval);
    // The evaluation was written to no longer wait (cancelled, completed).
    void untrack(const JobId& job);
    void unblock(const std::string& computed_class, uint64_t index);
    void unblock_quota(const std::string& quota, uint64_t index);
    bool has_room() const;  // for something that release() would release
    void release();
    // Releases the evaluations of a higher priority for which capacity has been freed since their last
    // attempt, and returns true if there are any. It does so only a few times a second, so that lower
    // priorities cannot starve.
    bool release_above(int64_t priority, int64_t mono_ns);
    // Everything that gave up after too many refused plans: tried again now and then.
    void unblock_max_plans();
    void release_if(const std::function<bool(const model::Evaluation&)>& wanted);
    std::vector<EvalPtr> take_duplicates();
    size_t size() const;
    size_t escaped() const;
    size_t for_quota() const;

 private:
    using Kept = std::map<JobId, EvalPtr>;
    bool has_room_for(const model::Evaluation& eval) const;
    void keep(EvalPtr eval);
    Kept::iterator drop(Kept::iterator kept);

    std::function<void(std::vector<EvalPtr>)> release_;
    std::function<void()> attention_;
    mutable std::mutex mutex_;
    bool enabled_ = false;
    Kept blocked_;                                   // changed by keep() and drop() alone
    std::map<std::string, size_t> hopeless_;         // computed class -> how many of them it can never help
    std::map<std::string, uint64_t> unblock_index_;  // computed class -> last room
    uint64_t newest_room_ = 0;                       // in any class
    std::map<std::string, size_t> for_quota_;        // quota -> how many wait for it
    size_t beyond_nodes_ = 0;                        // of them, those that no node can help
    std::map<std::string, uint64_t> quota_index_;    // quota -> last room
    // Whether some may have room. Most log entries make none, or none that helps: then thousands are not
    // looked at.
    mutable bool look_ = false;
    std::vector<EvalPtr> duplicates_;
    int64_t early_releases_ = 0, early_releases_until_ = 0;  // by release_above(), in the current second
};

}  // namespace drover::server
