// SPDX-License-Identifier: Apache-2.0
// The steps of applying a command that older feature levels do differently. This class has the current
// level's, each defined in the file of its command. legacy/ overrides them, and a StateWriter chooses once
// which apply.
#pragma once
#include <memory>

#include "proto/raft/command.pb.h"
#include "server-lite/fsm/alloc_merger.h"

namespace drover::server {

class CommandRules {
 public:
    virtual ~CommandRules() = default;

    // apply_allocs.cpp
    // Returns true if an allocation that was to migrate has succeeded first.
    virtual bool finished_before_moving(const AllocRecord& record) const;
    // Returns true if an operator has forced the stop of an allocation whose node is unreachable.
    virtual bool is_given_up(const State& state, const model::Allocation& alloc) const;
    // Returns true if the work of a batch or sysbatch placement is already done.
    virtual bool is_work_done(const State& state, const RunResults& results, const model::Allocation& placed,
                              const model::Job& job) const;
    // Returns false if the allocation was stopped after a plan decided to update it in place.
    virtual bool accepts_update(const AllocRecord& record) const;
    // Returns true if the allocation's tasks may be running on a node that no longer reports.
    virtual bool may_have_started(const AllocRecord& record) const;
    // Returns the job version in which an allocation that is ending counts as finished.
    virtual JobPtr version_to_finish_in(const State& state, const AllocRecord& record) const;

    // apply_launches.cpp
    // Returns a child of a periodic job that a new launch would overlap, or null.
    virtual JobPtr unfinished_child(const State& state, const model::Job& parent) const;

    // apply_nodes.cpp
    // Marks a stopping allocation of a dead node as lost, since the node will never confirm the stop.
    virtual void lose_stopping(StateWriter& w, const AllocPtr& record) const;

    // apply_restore.cpp
    virtual std::unique_ptr<AllocMerger> alloc_merger(StateWriter& w, AllocMerger::Source source) const;

    // apply_runs.cpp
    // Decides which results and controls the job's new version keeps.
    virtual void continue_run(StateWriter& w, const model::Job& before) const;
    // Starts a new version of the job, and reopens the indexes that run again.
    virtual Status retry_run(StateWriter& w, const JobPtr& before, const cmd::RunControl& command) const;
    virtual void end_run(model::JobSummary& summary, const std::string& outcome) const;

    // apply_volumes.cpp
    virtual void claim_volume(StateWriter& w, const model::HostVolume& volume,
                              const model::Allocation& alloc) const;

    // state_writer.cpp
    // Returns true if the allocation shows that the job has been scheduled.
    virtual bool counts_for_status(const AllocRecord& record, const model::Job& job) const;
    // Returns true if the job's next indexes wait for the slots of those that are stopping.
    virtual bool waits_for_slots(const model::Job& job) const;
};

// legacy/ defines these two, so that no other folder includes it.
namespace legacy {

// Returns the rules of the state's feature level.
const CommandRules& rules_for(const State& state);
// Stores the results and records of the runs that an older feature level has left without.
void migrate_runs(StateWriter& w);

}  // namespace legacy
}  // namespace drover::server
