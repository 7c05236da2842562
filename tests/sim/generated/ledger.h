// SPDX-License-Identifier: Apache-2.0
// The record of what really ran and of what the user asked for. It checks the invariants that concern
// processes. Each exception in its checks is a sentence in docs/jobs/guarantees.md.
#pragma once
#include <deque>
#include <map>
#include <set>

#include "model/status.h"
#include "proto/model/model.pb.h"
#include "server-lite/runtime/simulated_runtime.h"

namespace drover::server::sim::generated {

using Coverage = std::map<std::string, int64_t>;  // how often each operation and invariant was exercised

struct Process {
    std::string task, task_id;
    bool told_to_stop = false;  // by a stop signal, a preemption warning or a shutdown
    bool running = true;
    std::optional<int> exit_code = {};  // none after a power loss
    int64_t started_at = 0, ended_at = 0;
    bool exit_is_lost = false;  // the node has forgotten it, although the servers were told
    bool missed_peer = false;   // it exits because another rank has disappeared
};

// One allocation.
struct Attempt {
    std::string id, job_id, node, previous;
    std::string slot;  // the allocation's name and, in system and sysbatch jobs, its node
    int64_t index = 0;
    uint64_t first_version = 0;  // JobModifyIndex
    int64_t placed_at = 0;
    bool canary = false;
    bool stopped_as_duplicate = false;
    bool surges = false;  // a drain starts its replacement first
    bool drained = false;
    bool rolled_back = false;  // its job was reverted, or it is a canary whose deployment was given up
    int64_t check_failed_at = 0, check_passed_at = 0;  // its service's check fails while the first is later
    bool check_broken = false;
    bool check_warns = false;  // that failure is only a warning, for which `passing_only` hides the service
    std::shared_ptr<const model::Allocation> alloc;  // as its client last received it; null before that
    std::deque<Process> processes;

    bool stop_known = false;   // its client has received a stop
    bool unreachable = false;  // the servers gave up its node before they knew of its end
    bool node_failed = false;  // its node had any fault
    bool agent_down = false;   // its tasks ran without an agent
    bool released = false;     // an operator or a restore gave it up
    bool abandoned = false;    // likewise, but not merely by a stop or a drain
    bool collected = false;    // the servers had removed it when a restore brought it back
    bool stop_allowed = false, repeat_allowed = false;
    bool has_disk = false, inherited_disk = false;
    int64_t reported_at = 0;  // when the servers stored its end
    int64_t taken_at = 0;     // when an update, a drain or a rolling restart last took it out of service
    int64_t restart_began_at = 0;
    std::string restart_held_for;  // the latest reason
    int64_t requeued_at = 0;       // when a shutdown last requeued it in place
    bool shut_down = false;        // a shutdown ended it, and its gang is to resume
    bool met_shutdown =
        false;  // one began before its end was known, even if a stop or a power loss came in between
    bool setup_failed = false, check_failed = false;  // its node's
    bool was_healthy = false, has_been_healthy = false, stopped_by_hand = false;
    bool displaces_healthy = false;  // an update placed it instead of one that had been healthy

    const model::TaskGroup& group() const { return *model::find_group(alloc->job(), alloc->task_group()); }
    bool runs(std::string_view task = "") const;  // any task by default
    bool task_succeeded(std::string_view task) const;
    bool succeeded() const;
    bool has_failed_process() const;
    bool fails_check() const { return check_failed_at > check_passed_at; }
};

// Records, for all indexes or for single ones, the log index at which the user last allowed something.
class Permits {
 public:
    void grant(uint64_t at, int64_t first = 0, int64_t last = INT64_MAX, const std::string& group = "");
    bool granted_after(uint64_t at) const { return !grants_.empty() && grants_.back().at > at; }
    bool granted_after(uint64_t at, std::string_view group, int64_t index) const;
    bool cover(const Attempt& attempt) const;

 private:
    struct Grant {
        uint64_t at;
        int64_t first, last;
        std::string group;
    };
    std::vector<Grant> grants_;
};

struct JobIntent {
    Permits repeat;                         // succeeded indexes may run again
    Permits reopen;                         // other finished indexes may
    Permits stop;                           // running tasks may be signalled
    Permits discard;                        // sticky disks may be dropped
    std::map<int64_t, int64_t> held_since;  // by index; -1 stands for all
    int64_t concurrency_max = 0;            // the highest max_concurrent that it has had
    bool launched_by_hand = false;
};

// A documented reason for which an invariant need not hold.
struct Exception {
    std::string_view name;
    bool applies;
};

class Ledger {
 public:
    Ledger(SimulatedRuntime& world, Coverage& coverage, bool trace)
        : world_(world), coverage_(coverage), trace_(trace) {}

    Attempt& attempt(const model::Allocation& alloc, const model::Job& job);  // adds it if it is new
    Process& start(Attempt& attempt, const std::string& task, const std::string& task_id);
    void signal(Attempt& attempt, Process& process);
    void exit(const Attempt& attempt, Process& process, std::optional<int> code);
    void end(const Attempt& attempt, bool cut_short);

    void count(const std::string& what) { ++coverage_[what]; }
    void check(const std::string& invariant, bool holds, const std::string& detail);
    // Returns true if one of the exceptions applies, and counts the first that does.
    bool excuses(std::initializer_list<Exception> exceptions);
    void note(const std::string& event);
    bool tracing() const { return trace_; }
    const std::string& violation() const { return violation_; }  // the first, as "invariant: detail"
    uint64_t digest() const { return digest_; }
    // Returns true if the attempt's success must keep its index from running again.
    bool success_binds(const Attempt& attempt);

    std::map<std::string, Attempt> attempts;      // by allocation ID
    std::map<std::string, JobIntent> intents;     // by job ID
    std::map<std::string, int64_t> evacuated_at;  // by node: when it lost a GPU or an address
    bool nodes_have_left = false;                 // a system job needs no replica on such a node

 private:
    void check_overlap(const Attempt& attempt, const Attempt& other, const std::string& task);
    void check_resources(const Attempt& attempt);
    bool has_cause_to_stop(const Attempt& attempt);
    bool gang_is_incomplete(const Attempt& member) const;
    void check_order(const Attempt& attempt, const std::string& task);
    void check_admission(const Attempt& attempt);
    void check_disk(const Attempt& attempt);
    void check_gang_files(const Attempt& attempt, const Attempt& last);

    SimulatedRuntime& world_;
    Coverage& coverage_;
    const bool trace_;
    std::map<std::string, const Attempt*> last_started_;  // by slot
    std::string violation_;
    uint64_t digest_ = 0;
};

std::string describe(const Attempt& attempt);

}  // namespace drover::server::sim::generated
