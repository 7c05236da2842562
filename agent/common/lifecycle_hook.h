// SPDX-License-Identifier: Apache-2.0
// The interface of hooks that follow a task or allocation through its lifecycle, such as templates, services
// and networks. All methods are called on the allocation's strand. agent/alloc/hooks/hooks.h describes the
// timing for allocations.
//
// The agent may be killed between any two calls. After a restart it creates a new hook and calls running() if
// the task still runs, or else prestart(). A hook must therefore rediscover its external resources.
#pragma once
#include <functional>
#include <memory>

#include "base/result.h"

namespace drover::model {
class Node;
}

namespace drover::agent {

// Returns the latest model::Node that describes this node. Thread-safe.
using NodeSource = std::function<std::shared_ptr<const model::Node>()>;

class LifecycleHook {
 public:
    using Done = std::function<void(Status)>;  // call exactly once, from any thread

    LifecycleHook() = default;
    LifecycleHook(const LifecycleHook&) = delete;
    LifecycleHook& operator=(const LifecycleHook&) = delete;
    // Abandons work in progress, but leaves external resources in place: the agent may only be restarting.
    virtual ~LifecycleHook() = default;

    // Called before each start, after the preceding hooks have finished.
    virtual void prestart(Done done) { done({}); }
    // Asks a prestart() in progress to finish promptly, because the task is being stopped.
    virtual void cancel() {}
    // Called when the task has started or has been recovered.
    virtual void running() {}
    // Called after an in-place job update.
    virtual void updated() {}
    // Called before the shutdown delay and the kill signal.
    virtual void before_kill() {}
    // Called after each exit. A restart may follow.
    virtual void exited() {}
    // Releases the hook's resources after the last exit. Retried until it succeeds, even across agent
    // restarts.
    virtual void stop(Done done) { done({}); }
    // For an allocation hook, called before each task start. Fails if a resource from prestart() is missing.
    // For a task hook, called after a non-zero exit; the restart policy applies once it has finished.
    virtual void check(Done done) { done({}); }
    // Allocation hooks only: called when a restarted agent has reattached to all running tasks.
    virtual void recovered() {}
};

}  // namespace drover::agent
