// SPDX-License-Identifier: Apache-2.0
// What is done around an allocation, as one table in order (hooks.cpp). Each row makes a LifeHook
// (agent/common/lifecycle_hook.h), which hears of the allocation's life as follows:
//
//   prestart     before any task starts; again by a new agent, whatever runs; again when check() has failed
//                and no task runs any more. Finds what is there, or makes it.
//   check        before each start of a task
//   recovered    a new agent has reattached to the tasks that still run
//   running      all main tasks run, except those that are paused or have completed
//   before_kill  they are to end, for good or to begin again: before the group's shutdown delay
//   exited       none of them runs any more
//   stop         every task is dead, and its own hooks have stopped. The servers hear of the end when all
//                hooks have answered, so that ports and addresses are free by then; what answers with an
//                error is asked again, also by a new agent.
#pragma once
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "agent/common/lifecycle_hook.h"
#include "agent/common/strand.h"

namespace drover::model {
class Allocation;
class TaskEvent;
}  // namespace drover::model
namespace drover::ports {
class ExecSession;
}
namespace drover::sdk {
struct ExecRequest;
}

namespace drover::agent {

struct AllocNetwork;
struct RunnerContext;

// The log component name, which matches Nomad's.
constexpr std::string_view kAllocLog = "client.alloc_runner";

// A hook's interface to its allocation. Use it only on the allocation's strand.
class AllocControl {
 public:
    virtual ~AllocControl() = default;
    virtual RunnerContext& agent() = 0;
    virtual Strand strand() const = 0;
    // Returns the latest version from the servers, including the job. After use_network(), network_status is
    // the local one.
    virtual const std::shared_ptr<const model::Allocation>& alloc() const = 0;
    // Sets the network for all later task starts.
    virtual void use_network(const AllocNetwork& network) = 0;
    // Reports why no task has started yet.
    virtual void show_wait(const std::string& why) = 0;
    virtual void show(const model::TaskEvent& event) = 0;  // adds the event to every task
    // Returns whether a restarted agent is still reattaching to the tasks.
    virtual bool taken_over() const = 0;
    virtual bool has_run() const = 0;  // whether any task has ever begun to start
    virtual bool serving() const = 0;  // a main task is running or will run, and is not being stopped
    virtual void release_disk() = 0;   // allows garbage collection of the sticky disk
    virtual Result<std::unique_ptr<ports::ExecSession>> exec(const std::string& task,
                                                             const sdk::ExecRequest& request) = 0;
    // Restarts all running tasks. This counts as a failure under the restart policy.
    virtual void restart_failed(const std::string& why) = 0;
    virtual void health_changed() = 0;  // re-evaluates deployment health after a check result changed
};

struct AllocHook {
    const char* name;
    std::shared_ptr<LifecycleHook> (*make)(AllocControl&);  // null when this allocation has nothing for it
};

std::span<const AllocHook> alloc_hooks();  // in order

}  // namespace drover::agent
