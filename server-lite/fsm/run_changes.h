// SPDX-License-Identifier: Apache-2.0
// The steps of a run's update, retry or cancellation that all feature levels share. apply_runs.cpp and
// legacy/run_commands.cpp combine them, so a change here also affects how released logs replay.
#pragma once
#include <map>
#include <set>

#include "proto/raft/command.pb.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::server {

using IndexList = google::protobuf::RepeatedField<int64_t>;

// Adds `indexes` to a sorted list, or removes them from it.
void edit_index_list(IndexList& list, const IndexList& indexes, bool add);
// Returns the indexes that have not succeeded, by group.
std::map<std::string, IndexList> unsuccessful_indexes(const model::Run& run);

bool only_concurrency_differs(const model::Job& before, const model::Job& after);
// Assigns an allocation to a version that changes nothing for it, without notifying its client.
void assign_version(StateWriter& w, const AllocRecord& record, const JobPtr& job);
// Keeps the holds and cancellations that still apply after an update of a batch or sysbatch job. Returns the
// groups of `job` that continue their run, instead of starting afresh.
std::set<std::string_view> carry_over_controls(StateWriter& w, const model::Job& before,
                                               const model::Job& job);

// One retry of a run: the indexes that it repeats, the job version that it starts and the controls that it
// leaves. The caller decides what becomes of the other indexes, between start_version() and finish().
class RunRetry {
 public:
    RunRetry(StateWriter& w, JobPtr before, const cmd::RunControl& command);

    const model::Run& run() const { return run_; }  // as it was before the retry
    const std::set<int64_t>& indexes(std::string_view group) const;

    // Cancels the unsuccessful indexes that the retry does not repeat.
    void cancel_other_indexes();
    // Registers the job again, and returns the new version.
    Result<JobPtr> start_version();
    // Returns the previous version's allocations whose indexes are not repeated.
    std::vector<AllocPtr> kept_attempts() const;
    // Reopens the run, and stores its controls.
    void finish();

 private:
    StateWriter& w_;
    const JobPtr before_;
    const cmd::RunControl& command_;
    const JobId id_;
    const model::Run run_;
    const std::map<std::string, std::set<int64_t>> retried_;  // by group
    model::RunControls controls_;
};

}  // namespace drover::server
