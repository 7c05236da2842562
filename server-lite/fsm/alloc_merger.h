// SPDX-License-Identifier: Apache-2.0
// Corrects a restored state's allocations with what is known to have happened since the snapshot. The
// knowledge comes from the servers' previous state, or from a node's inventory.
#pragma once
#include "model/endings.h"
#include "proto/model/inventory.pb.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::server {

class AllocMerger {
 public:
    enum class Source { Servers, Node };
    AllocMerger(StateWriter& writer, Source source) : w_(writer), source_(source) {}
    virtual ~AllocMerger() = default;

    // Updates an allocation that the snapshot has. Adopts one that it lacks, if that runs or has finished a
    // version of its job that the snapshot has.
    // `runs` is its job version, which only the servers' previous state can supply, and otherwise null.
    virtual void merge(const model::Node& node, model::HeldAllocation held, const JobPtr& runs);
    // Ends an allocation of the snapshot that has been garbage-collected since.
    void mark_collected(const AllocPtr& record);

    // Creates an evaluation, unless this log entry has done so. Returns its ID.
    std::string evaluate(const model::Job& job);
    // The same, but skips jobs that have no allocations of their own, and those that ended before the
    // snapshot.
    void evaluate_if_active(const model::Job& job);

 protected:
    // Returns true if the allocation's sticky volumes have the latest data, even if it is not adopted.
    virtual bool keeps_claims(const model::Allocation& seen) const;
    // Keeps a reconnect or a template restart that has begun since the snapshot.
    virtual void keep_changes_in_flight(model::Allocation& alloc, const model::Allocation& seen) const;
    virtual void request_stop(model::Allocation& alloc, const model::Job& job, model::StopReason reason);

 private:
    void update(const AllocPtr& record, const model::Allocation& seen);
    JobPtr adoptable_version(const model::HeldAllocation& held) const;
    void adopt(const model::Node& node, const model::Allocation& seen, const JobPtr& version);
    void end_predecessors(const model::Job& job, const model::Allocation& seen);
    void note_periodic_run(const model::Node& node, const model::Allocation& seen);
    void stop(const AllocPtr& record, model::StopReason reason, std::string_view client_status = {});
    // Returns the IDs of the job's allocations that fill the same place as `alloc`, and were not replaced.
    std::vector<std::string>& slot_of(const model::Job& job, const model::Allocation& alloc);

    StateWriter& w_;
    const Source source_;
    std::map<std::string, std::map<std::string, std::vector<std::string>>> slots_;  // by job, then by place
};

}  // namespace drover::server
