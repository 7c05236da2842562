// SPDX-License-Identifier: Apache-2.0
// AllocRegistry: every allocation this node runs or keeps: what the servers' list asks for becomes runners,
// what ended is collected. Between link (what the servers want) and runners (what happens). Members may be
// called from any thread; the table behind them is guarded by a mutex, because the API reads it beside the
// link.
#pragma once
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "agent/alloc/alloc_runner.h"
#include "agent/alloc/instances.h"
#include "agent/alloc/start_gate.h"
#include "agent/logs/retained_logs.h"
#include "agent/task/task_reaper.h"

namespace drover::model {
class NodeInventory;
}

namespace drover::agent {

struct LogEvent;
struct ShutdownLimits;

struct CollectRules {
    int32_t allocs_max = 50;  // above: the oldest terminal ones go
    double disk_percent_max = 80;
    double inodes_percent_max = 70;
    RetentionLimits batch_logs = {};
};
CollectRules collect_rules(const agentconfig::Client& client);

class AllocRegistry {
 public:
    using Report =
        std::function<void(std::unique_ptr<model::Allocation>)>;  // takes what the servers should hear
    AllocRegistry(const AllocRunner::Deps& deps, CollectRules rules, Report report);
    ~AllocRegistry();

    // Once, before the link starts. Looks for task directories of which no record tells, too.
    void load(std::map<std::string, Store::StoredAlloc> stored);

    // ---- for the link
    void end_hold();  // does nothing unless the node is on hold
    std::vector<std::string> wanted(const std::map<std::string, uint64_t>& list) const;
    void apply(const std::map<std::string, uint64_t>& list, std::vector<model::Allocation> allocs);
    void acknowledged(const std::string& id, const std::string& client_status);
    void servers_silent(int64_t for_ns);
    bool has_unfinished() const;
    std::set<std::string> addresses() const;  // at which unfinished allocations have ports

    void driver_event(const sdk::TaskEvent& event) const;
    void log_event(const LogEvent& event);  // of logd, for the task that it is about

    // ---- after a restore of the servers' state (alloc_registry_restore.cpp)
    void keep_all();  // keeps the directories of the allocations that the next list lacks; blocking
    bool has_kept() const { return has_kept_; }  // whether this process has kept any
    uint64_t highest_index() const;  // the highest AllocModifyIndex that this cluster's servers have sent
    enum class Scope { All, Kept };
    Status describe(Scope scope, model::NodeInventory& out) const;  // blocking

    // ---- for the API
    std::shared_ptr<AllocRunner> find(const std::string& id) const;  // null when unknown
    std::vector<std::shared_ptr<AllocRunner>> all() const;
    bool was_collected(const std::string& id) const;
    std::optional<AllocDir> retained_logs(const std::string& id) const;  // of a collected batch allocation
    Error not_found(const std::string& id) const;                        // explains why find() has no runner
    // Collects one that has ended, with its logs; FailedPrecondition while it runs, NotFound when unknown.
    Status collect(const std::string& id);
    void collect_all();

    void collect_by_rules();  // each gc_interval; looks at the disk, so blocking
    void detach_all();        // orderly end: tasks go on; blocks until nothing happens here any more
    // Starts to interrupt the tasks, which the next agent starts again. No allocation is added from now on.
    void begin_shutdown();
    // Waits for that, and then stops the storage plugins. Returns false if a task has not stopped in time.
    bool finish_shutdown(const ShutdownLimits& limits);
    // Ends and removes everything; false when not done in time.
    bool destroy_all(int64_t timeout_ns);

 private:
    enum class Role { Workload, StoragePlugin };
    using Urgency = alloc_event::NodeShutdown::Urgency;
    struct Entry {
        std::shared_ptr<AllocRunner> runner;
        uint64_t index = 0;  // AllocModifyIndex
        AllocRunner::Orphans orphans;
        bool stopping = false;  // the servers want it to end
        bool terminal = false;
        int64_t terminal_at_ns = 0;
        int64_t terminal_mono_ns = 0;  // the same moment, unaffected by later clock steps
        bool collect = false;          // asked for before the servers knew of its end
        bool destroying = false;
        bool sticky = false;             // a replacement may need its disk
        bool mounts_for_others = false;  // it runs a storage plugin
        bool batch = false;              // or sysbatch
        std::string namespace_name;
        std::set<std::string> addresses;  // of its ports

        Role role() const { return mounts_for_others ? Role::StoragePlugin : Role::Workload; }
    };
    using Lock = std::lock_guard<std::mutex>;

    std::shared_ptr<AllocRunner> make(std::shared_ptr<const model::Allocation> alloc);
    void add(model::Allocation alloc, uint64_t index);
    void begin(const std::shared_ptr<AllocRunner>& runner, AllocRunner::Orphans orphans);
    void changed(const std::string& id, std::unique_ptr<model::Allocation> update);
    void settled(const std::string& id);
    void destroyed(const std::string& id);
    void release(const std::string& id);  // those that waited for it
    void destroy(Entry& entry);           // with the mutex held
    void destroy_unlisted();              // with the mutex held
    void advance_gate();                  // with the mutex held
    void collect_above(size_t keep);      // spares disks that a replacement needs
    bool is_above_disk_thresholds() const;
    void trim_retained();  // blocking
    void sweep_soon();
    TaskReaper::Verdict verdict(const std::string& id) const;
    // These need the mutex.
    bool retains_logs(const Entry& entry) const;
    Error not_found_locked(const std::string& id) const;
    void load_kept();
    void save_kept() const;
    void stop_kept();

    void request_stop(Role role, Urgency urgency);
    bool await_stop(Role role, int64_t deadline_mono_ns) const;

    const AllocRunner::Deps& deps_;
    const CollectRules rules_;
    Report report_;
    const std::shared_ptr<RetainedLogs> retained_;
    mutable std::mutex mutex_;
    std::map<std::string, Entry> entries_;
    // Kept beside the entries, since each end of each allocation asks.
    // What may be collected, the oldest first: terminal, and the servers know. Without its record the next
    // agent would run one of which they do not know again.
    std::set<std::pair<int64_t, std::string>> ended_;
    StartGate gate_;
    size_t destroying_ = 0;
    std::map<std::string, uint64_t> list_;     // as the servers sent it last
    std::map<std::string, uint64_t> ignored_;  // not run here, by AllocModifyIndex
    Instances orphans_;
    std::map<std::string, int64_t> kept_;  // allocations that a restore removed, with the seconds since then
    int64_t kept_aged_at_ns_ = 0;
    std::atomic<bool> has_kept_ = false;
    bool accepts_lower_indexes_ = true;  // for the first list after a start or a restore
    std::atomic<bool> relieving_ =
        false;  // one is collected because the disk is full; then it is looked at again
    // The node may go back to Nomad, so all allocations are kept, even those that the servers do not list.
    bool on_hold_ = false;
    bool contacted_ = false;
    bool shutting_down_ = false;
    bool closing_ = false;
    bool detached_ = false;
};

}  // namespace drover::agent
