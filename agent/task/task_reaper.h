// SPDX-License-Identifier: Apache-2.0
// TaskReaper handles the tasks that a driver holds and no TaskRunner manages, and reports them in heartbeats.
//
// - An abandoned task is one whose runner has stopped waiting for DestroyTask. The call is repeated until it
//   succeeds, also after a restart.
// - An orphan is a task that only ListTasks names. A runner that is about to start the same task takes it
//   over. Otherwise it is destroyed once the servers have confirmed that it is unwanted.
//
// Thread-safe. Destroy it after the io_context has stopped.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/host/driver.h"
#include "agent/task/leftover_store.h"

namespace drover::agent {

class TaskReaper : public std::enable_shared_from_this<TaskReaper> {
 public:
    // An allocation's status, according to the servers' current list for this node.
    enum class Verdict { Unknown, Running, Ended, Unlisted };
    using VerdictSource = std::function<Verdict(const std::string& alloc_id)>;
    struct Claim {
        std::string driver, alloc_id, task;
        bool needs_list = false;  // fail if the driver's tasks cannot be listed
    };

    TaskReaper(boost::asio::io_context& io, DriverLookup driver, const std::string& state_dir);

    // Loads the stored tasks. Call it once, before any runner begins. `verdict` is called without a lock.
    void start(VerdictSource verdict);
    // Lists the driver's tasks after each connection to its plugin, and periodically. Idempotent.
    void watch(const std::string& driver);
    // Notes that the node has joined a cluster. Its servers cannot speak for the orphans from before, so
    // those are not destroyed merely because they are unlisted.
    void cluster_changed();

    // Records a runner's current task ID, or "", before the driver hears of it, and the runner's problem.
    void track(const std::string& alloc_id, const std::string& task, const std::string& task_id,
               std::optional<PluginProblem> problem);
    // Hands an orphaned copy of a task to its runner. `done` gets the copy's ID, or "".
    void claim(Claim claim, Done<std::string> done);
    void abandon(const std::string& driver, const std::string& task_id,
                 const std::string& error);  // blocking

    std::vector<std::string> abandoned() const;  // task IDs
    std::set<std::string> orphaned_allocs() const;
    void report(model::NodeReport& report) const;

 private:
    struct Owner {
        std::string task_id;
        std::optional<PluginProblem> problem;
    };
    struct Leftover {
        PluginProblem problem;   // TASK_NOT_REMOVED if it was abandoned, otherwise TASK_ORPHANED
        bool inherited = false;  // an orphan from before the node joined this cluster
        bool stored = false;
        bool destroying = false;
        int64_t retries = 0;
        int64_t found_at_ns = 0, due_at_ns = 0;  // monotonic
        bool abandoned() const { return problem.kind() == PluginProblem::TASK_NOT_REMOVED; }
    };
    using Leftovers = std::map<std::string, Leftover>;  // by task ID
    struct Watch {
        explicit Watch(const Strand& strand) : timer(strand) {}
        boost::asio::steady_timer timer;
        std::unique_ptr<OpenCall> connections;
        std::vector<std::pair<Claim, Done<std::string>>> claims;  // these wait for the first list
        bool listing = false, list_again = false, listed = false;
        int64_t failures = 0;  // in a row
    };
    using TaskIds = Result<std::vector<std::string>>;

    template <class F>
    auto on_strand(F f) {
        return callback_on(strand_, weak_from_this(), std::move(f));
    }
    void save(const std::string& task_id, Leftover& task);
    // These run on the strand.
    Watch& watched(const std::string& driver);
    void list(const std::string& driver);
    void listed(const std::string& driver, const TaskIds& ids);
    std::string take_orphan(const Claim& claim);
    void sweep();
    void destroy(const std::string& driver, const std::string& task_id);
    void destroyed(const std::string& task_id, const Status& status);
    // These need the mutex.
    void update_orphans(const std::string& driver, const std::vector<std::string>& ids, bool inherited);
    bool is_unwanted(const Leftover& task, Verdict verdict) const;
    Leftovers::iterator erase(Leftovers::iterator task);
    void sweep_soon();

    const Strand strand_;
    const DriverLookup driver_;
    const LeftoverStore store_;
    VerdictSource verdict_;
    boost::asio::steady_timer sweep_timer_;
    std::map<std::string, Watch> watches_;  // by driver; used only on the strand

    mutable std::mutex mutex_;
    std::map<std::pair<std::string, std::string>, Owner> owners_;  // by allocation ID and task name
    Leftovers leftovers_;
    std::set<std::string> removed_;  // since the oldest ListTasks in flight was sent; it may still name them
    size_t listings_ = 0, destroys_ = 0;  // in flight
    bool cluster_changed_ = false;
};

}  // namespace drover::agent
