// SPDX-License-Identifier: Apache-2.0
// BatchQueue: batch jobs that wait for room, by priority and then in the order in which they were submitted.
// When room comes, one of them at a time has its turn with the scheduler: the first that might fit. So a
// later job gets room only when no earlier one can use it, and thousands that wait cost one comparison each.
// Thread-safe; holds nothing that the state does not.
#pragma once
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

class BatchQueue {
 public:
    // Whether this blocked evaluation waits here, and not among BlockedEvals.
    static bool takes(const model::Evaluation& eval);

    void clear();
    // Ends its turn. Answers with another evaluation of the job, or this one, which is not needed any more.
    EvalPtr wait(EvalPtr eval, const State& state);
    void remove(const JobId& job);
    void finished(const std::string& eval_id);  // ends its turn, if it has it

    void capacity_freed_on(const std::set<std::string>& nodes, uint64_t index);
    void quota_freed(const std::string& quota, uint64_t index);
    void capacity_freed_anywhere(uint64_t index);

    // A job that was just submitted would take the room that is being shared out. True: it is kept until
    // then.
    bool holds_back(const EvalPtr& arrival);
    // What goes to the scheduler now.
    std::vector<EvalPtr> next(const State& state);
    uint64_t turn() const;  // its number; 0: nobody has one
    // Lets go all that was held back, and ends that turn if it still lasts: its evaluation may be stuck.
    std::vector<EvalPtr> expire_turn(uint64_t turn);

    size_t size() const;
    size_t count(const std::function<bool(const model::Evaluation&)>& which) const;
    // Among the jobs of the namespaces that count.
    void set_queue_position(model::Evaluation& eval,
                            const std::function<bool(const std::string&)>& counts) const;

 private:
    using Rank = std::tuple<int64_t, uint64_t, JobId>;
    struct Amounts {
        model::Comparable plain;
        int64_t devices = 0;
    };
    struct Waiting {
        EvalPtr eval;
        uint64_t looked_at = 0;      // room that came until this index does not help it
        std::vector<Amounts> needs;  // of each group that has no place; none: room on any node may help
    };
    struct Room {
        NodePtr node;
        Amounts free;
        uint64_t index = 0;
    };
    static Rank rank_of(const model::Evaluation& eval);
    static std::vector<Amounts> needs_of(const model::Evaluation& eval, const State& state);
    std::vector<Room> rooms(const State& state) const;
    bool might_fit(const Waiting& waiting, const std::vector<Room>& rooms) const;
    void drop(const JobId& job);

    mutable std::mutex mutex_;
    std::map<Rank, Waiting> queue_;
    std::map<JobId, Rank> ranks_;
    std::map<std::string, uint64_t> nodes_, quotas_;  // with room, and since which index
    uint64_t newest_ = 0;                             // of any room
    uint64_t vague_until_ = 0;  // where room came until this index is not known any more
    bool look_ = false;         // some have not seen the newest room
    EvalPtr in_turn_;
    uint64_t turns_ = 0;
    std::vector<EvalPtr> arrivals_;
};

}  // namespace drover::server
