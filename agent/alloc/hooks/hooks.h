// SPDX-License-Identifier: Apache-2.0
// The interface between an allocation's runner and its hooks, which agent/wiring.cpp lists in order. Their
// LifecycleHook methods are called as follows:
//
//   prestart     Before the first task starts, after an agent restart, and after a failed check() once all
//                tasks have exited. Must be idempotent.
//   check        Before each task start.
//   recovered    When a restarted agent has reattached to the running tasks.
//   running      When all main tasks are running, except paused and completed ones.
//   before_kill  Before the main tasks are stopped or restarted, ahead of the group's shutdown delay.
//   exited       When no main task is running any more.
//   stop         When all tasks are dead and their hooks have stopped. Termination is reported after this,
//                so that ports and addresses are free by then.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>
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

// The log component name, which matches Nomad's.
constexpr std::string_view kAllocLog = "client.alloc_runner";

// What an allocation's first task is waiting for.
enum class HandoverWait : uint8_t { None, Predecessor, Disk };

// A hook's interface to its allocation. Use it only on the allocation's strand.
class AllocControl {
 public:
    virtual ~AllocControl() = default;
    virtual Strand strand() const = 0;
    // Returns the allocation as last received from the servers, including its job. Once use_network() has
    // been called, the allocation's network_status describes the network passed to that call.
    virtual const std::shared_ptr<const model::Allocation>& alloc() const = 0;
    // Sets the network for all later task starts.
    virtual void use_network(const AllocNetwork& network) = 0;
    // Reports why no task has started yet.
    virtual void report_wait(const std::string& why) = 0;
    virtual void set_handover_wait(HandoverWait wait) = 0;       // for metrics; any thread
    virtual void emit_event(const model::TaskEvent& event) = 0;  // adds the event to every task
    // Returns whether a restarted agent is still reattaching to the tasks.
    virtual bool is_recovering() const = 0;
    virtual bool has_run() const = 0;  // whether any task has ever begun to start
    virtual bool serving() const = 0;  // a main task is running or will run, and is not being stopped
    virtual void release_disk() = 0;   // allows garbage collection of the sticky disk
    virtual Result<std::unique_ptr<ports::ExecSession>> exec(const std::string& task,
                                                             const sdk::ExecRequest& request) = 0;
    // Restarts all running tasks. This counts as a failure under the restart policy.
    virtual void restart_failed(const std::string& why) = 0;
    virtual void health_changed() = 0;  // re-evaluates deployment health after a check result changed
};

enum class HookBlame : uint8_t { Job, Node };

struct AllocHook {
    const char* name;
    // Returns null if the allocation does not need the hook.
    std::function<std::shared_ptr<LifecycleHook>(AllocControl&)> make;
    HookBlame blame = HookBlame::Job;  // for a failed prestart()
};

bool has_sticky_disk(const model::Allocation& alloc);
// Returns true if a replacement may need the disk, which must then stay until the servers release it.
bool may_hand_over_disk(const model::Allocation& alloc);

}  // namespace drover::agent
