// SPDX-License-Identifier: Apache-2.0
// The result of each index of a batch or sysbatch job. It is stored in the job's summary, so it outlasts job
// versions and allocations. The scheduler, retries, restores and all views read it here. Pure.
#pragma once
#include <functional>
#include <span>
#include <unordered_map>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if the allocation runs the job's latest version, not counting one that only stops the job.
bool is_of_latest_version(const model::Job& job, const AllocRecord& record);
// Returns true if the allocation is an attempt of the job's current run. That of a stopped job is the one
// that was stopped. `summary` may be null.
bool is_of_run(const model::Job& job, const model::JobSummary* summary, const AllocRecord& record);
bool is_of_run(const State& state, const model::Job& job, const AllocRecord& record);

using IndexResult = model::RunProgress::Range;

// Returns true if the index has succeeded or used up its time. It then stays finished when its job resumes.
bool is_complete(std::string_view outcome);
// Returns true if an index with this outcome waits for another attempt.
bool is_requeued(std::string_view outcome, const model::TaskGroup& group);

class RunResults {
 public:
    static constexpr int64_t kAll = INT64_MAX;  // as the end of a span of indexes

    explicit RunResults(model::RunProgress progress);
    // Reads the stored results. A job from below their feature level has none, so they are then derived from
    // its allocations and its run record. `summary` may be null.
    RunResults(const State& state, const model::Job& job, const model::JobSummary* summary);

    const model::RunProgress& progress() const { return progress_; }
    const model::RunProgress::Group& group(std::string_view name) const;
    int64_t size(const model::Job& job, const model::TaskGroup& of) const;
    const IndexResult& at(std::string_view group_name, int64_t index) const;  // empty for a negative index
    int64_t count(const model::Job& job, const model::TaskGroup& of, std::string_view outcome) const;
    // These return -1 for a node that has no index yet.
    int64_t index_of(const AllocRecord& record) const;
    int64_t index_of_node(std::string_view group_name, std::string_view node_id) const;

    // Changes the indexes from `first` up to, but not including, `end`.
    void edit(std::string_view group_name, int64_t first, int64_t end,
              const std::function<void(IndexResult&)>& change);
    // Forgets results, and all attempts from before this version of the job.
    void reopen(const model::Job& job, std::string_view group_name, int64_t first, int64_t end);
    void restart(const model::Job& job, std::string_view group_name);
    void remove_other_groups(const model::Job& job);
    // Counts a new attempt, which reopens its index.
    void add_attempt(const AllocRecord& record);
    // Decides the result of an index from all of its attempts in the current run.
    void decide(const model::Job& job, std::span<const AllocPtr> attempts);
    // Takes over the outcomes that a record lists for indexes without one.
    void fill_from(const model::Job& job, const model::Run& record);

 private:
    model::RunProgress::Group& mutable_group(std::string_view name);

    model::RunProgress progress_;
    std::unordered_map<std::string, int64_t> node_indexes_;  // by pair_key(group, node ID)
};

}  // namespace drover::server
