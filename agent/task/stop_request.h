// SPDX-License-Identifier: Apache-2.0
// Why a task's current instance must end. TaskMachine holds one request, and a new one replaces it.
//
// TaskRecord stores the request as five flags, which older agents read. Only load() and store() touch them.
// Agents before 0.4.0 set the flags one by one, so their records may combine two requests, such as a kill
// during a shutdown. A loaded request keeps that combination until it is replaced.
#pragma once
#include <cstdint>

namespace drover::client {
class TaskRecord;
}

namespace drover::agent {

class StopRequest {
 public:
    enum Kind : uint8_t {
        None,
        Kill,        // for good
        Restart,     // also for a pause
        RestartAll,  // the task starts again in lifecycle order
        RestartAsFailure,
        RestartAllAsFailure,
        Shutdown,        // the next agent starts the task again
        RunForShutdown,  // a poststop task runs to its end now, and again when its allocation ends
    };

    explicit StopRequest(Kind kind = None);
    static StopRequest load(const client::TaskRecord& record);
    void store(client::TaskRecord& record) const;

    // Returns the strongest request of a combination: a kill, then a shutdown, then a restart.
    Kind kind() const;

    // The task ends for good.
    bool kills() const { return kills_; }
    // The instance is stopped so that another can follow: any restart, and Shutdown.
    bool restarts() const { return restarts_; }
    // The instance must not keep running: every request but None and RunForShutdown.
    bool stops_instance() const { return kills_ || restarts_; }
    // The node's shutdown stops this instance or has started it, so its exit is not the task's result.
    bool for_shutdown() const { return for_shutdown_; }
    // The restart policy treats the restart as a failure.
    bool counts_as_failure() const { return counts_as_failure_; }
    // The restart is part of a restart of the whole allocation.
    bool in_lifecycle_order() const { return in_lifecycle_order_; }

 private:
    bool kills_;
    bool restarts_;
    bool for_shutdown_;
    bool counts_as_failure_;
    bool in_lifecycle_order_;
};

}  // namespace drover::agent
