// SPDX-License-Identifier: Apache-2.0
// StateWriter: the only way to change a State. put() and remove() are the same for every table, keep its
// indexes and note the change; the functions of single tables besides keep in step what hangs on a value:
// node usage, job summaries, deployment counters, job status, services. Pure: index and time come with it.
#pragma once
#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proto/raft/command.pb.h"
#include "server-lite/fsm/ledger.h"
#include "server-lite/state/change.h"
#include "server-lite/state/state.h"

namespace drover::server {

class AwaitedJob;

class CommandRules;
class RunResults;

class StateWriter {
 public:
    // `changes` gets one for each row that the command touches, however often it does. `cause`: see Change.
    StateWriter(State& state, uint64_t index, int64_t time, Changes& changes, std::string_view cause = {});

    State& state() { return s_; }
    uint64_t index() const { return index_; }
    int64_t time() const { return time_; }
    const CommandRules& rules() const { return *rules_; }  // of the state's feature level

    template <class T>
    void put(RowPtr<T> row) {
        auto before = s_.of<T>().put(row);
        count_stored_bytes<T>(s_.stored_bytes, row.get(), 1);
        count_stored_bytes<T>(s_.stored_bytes, before.get(), -1);
        note(T::kId, std::move(before), std::move(row));
    }
    template <class T>
    void remove(std::string_view key) {
        auto before = s_.of<T>().remove(key);
        count_stored_bytes<T>(s_.stored_bytes, before.get(), -1);
        if (before) note(T::kId, std::move(before), nullptr);
    }

    // Writes the job as the current one and as its version.
    void put_job(model::Job job, uint32_t versions_kept);
    void set_job_stable(const std::string& ns, const std::string& id, uint64_t version, bool stable = true);
    void put_job_version(model::Job job);  // one that exists, with another mark
    void remove_job(const std::string& ns, const std::string& id);
    void put_dependencies(const JobId& id, const std::vector<model::DependencyStatus>& dependencies);
    const model::JobSummary* summary(const JobId& id) const;  // with this command's changes; may be null
    void put_run_controls(const JobId& id, model::RunControls controls);
    void put_stopped_by(const JobId& id, const std::string& name);
    void add_foreign_change(const cmd::ForeignChange& note);
    void put_results(const JobId& id, const RunResults& results);
    // Updates the results with the attempts that have begun or ended so far. finish() does this too.
    void record_results();
    // Ends a run. Nothing of it is queued any more.
    void put_outcome(const JobId& id, const std::string& outcome);
    // Stores the record of a run that has ended, and drops the namespace's oldest if it has too many.
    void put_run_record(model::Run run);
    // Forgets the outcome of a job that runs again. If it `continues` the same run, also drops the record.
    void reopen_run(const JobId& id, bool continues);

    // Stamps indexes and times; a completed evaluation without failures cancels the job's blocked ones.
    void put_eval(model::Evaluation eval);
    void remove_eval(const model::Evaluation& eval);

    // Indexes are the caller's business. `rest`: the fields that `alloc` does not have, serialized.
    void put_alloc(const model::Allocation& alloc, JobPtr job, bool handed_over = false,
                   std::string_view rest = {});
    void remove_alloc(const std::string& id);

    void put_node(model::Node node);  // of one that is not heard of no service is left
    void remove_node(const std::string& id);
    void put_deployment(model::Deployment deployment);
    void put_config(model::SchedulerConfiguration config);
    void name_cluster(const std::string& id);  // once
    Status set_feature_level(const cmd::FeatureLevel& features);

    // Removes what has ended of purged jobs, writes the usage of nodes and namespaces, and recomputes the
    // status of the jobs whose allocations, evaluations or deployments changed. At the end of a command.
    void finish();

 private:
    void note(TableId table, std::shared_ptr<const void> before, std::shared_ptr<const void> after);
    struct OnNode;
    OnNode& on_node(std::string_view node_id);
    // `given` is the allocation with its resources, if the caller has it so.
    void count_resources(const AllocRecord* before, const AllocRecord* after, const model::Allocation* given);
    void count_stopping(const model::Allocation& alloc, int by);
    model::JobSummary& edit_summary(const JobId& id);
    void count_summary(const AllocRecord* before, const AllocRecord& after, const JobId& job);
    void count_deployment(const AllocRecord* before, const AllocRecord& after);
    void refresh_status(const JobId& id);
    void refresh_outcome(const JobId& id);
    struct AttemptChanges {
        std::vector<AllocPtr> placed;
        std::vector<AllocPtr> changed;  // they have ended, or belong to another job version now
    };
    void record_results(const model::Job& job, const AttemptChanges& changes);
    // Of a job that another is the pattern of, in the summary of that; empty: it did not exist, or does not
    // any more.
    void count_child(const model::Job& child, std::string_view before, std::string_view after);
    // Resolves the dependencies on jobs that this command has ended.
    void resolve_dependencies();
    // Returns true if the job will now never run.
    bool resolve_dependency(const model::Job& job, AwaitedJob& awaited);
    void forget_purged(const JobId& id);
    void remove_private_environment(const model::Job& job);
    void remove_services(ServiceRegistrations::Group group, std::string_view of);
    std::string job_status(const model::Job& job) const;

    State& s_;
    const CommandRules* rules_;
    uint64_t index_;
    int64_t time_;
    Changes& changes_;
    std::string_view cause_;
    // Where in changes_ the rows are that this command wrote.
    std::array<boost::unordered_flat_map<const void*, size_t>, kTables> written_;
    std::set<JobId> stale_;  // jobs whose status may have changed
    // As this command leaves them: copied once for all allocations that it changes.
    struct OnNode {
        std::shared_ptr<NodeUsage> usage;
        std::vector<std::string> placed;  // the allocations that its client must look at
    };
    boost::unordered_flat_map<std::string, OnNode> nodes_;
    std::map<std::string, QuotaUse> quota_use_;  // by namespace
    std::map<JobId, model::JobSummary> summaries_;
    std::map<JobId, AttemptChanges> attempts_;
    Ledger ledger_;
};

}  // namespace drover::server
