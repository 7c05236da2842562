// SPDX-License-Identifier: Apache-2.0
// LifeHook: what goes with a task, or with an allocation, through its life: artifacts, templates, services, a
// network. Listed in order in task/hooks/order.cpp and alloc/hooks.cpp. All members are called on the
// allocation's strand.
//
// The agent may be killed between any two calls. The next one makes the hook anew and goes on with running()
// when the task still runs, else with prestart(). So what a hook leaves outside of this process it must find
// again by itself. When each turn of an allocation's life comes stands in alloc/hooks.h.
#pragma once
#include <functional>

#include "base/result.h"

namespace drover::agent {

class LifecycleHook {
 public:
    using Done = std::function<void(Status)>;  // to be called once, from any thread

    LifecycleHook() = default;
    LifecycleHook(const LifecycleHook&) = delete;
    LifecycleHook& operator=(const LifecycleHook&) = delete;
    // The agent ends, or all is over: work under way is given up, and what stands outside of this process
    // stays.
    virtual ~LifecycleHook() = default;

    // Before each start, once the hooks before this one are done.
    virtual void prestart(Done done) { done({}); }
    // It is to end: a prestart() under way answers soon.
    virtual void cancel() {}
    // It has started, or was found again.
    virtual void running() {}
    // The job was changed in place.
    virtual void updated() {}
    // It is to end: comes before the shutdown delay and the signal.
    virtual void before_kill() {}
    // Another start may follow.
    virtual void exited() {}
    // None follows; answers when nothing of the hook is left. Until it has done so without an error it is
    // asked again, in the end by a new agent.
    virtual void stop(Done done) { done({}); }
    // Only an allocation's: one of its tasks is to start. An error names what prestart() made and is there no
    // more.
    virtual void check(Done done) { done({}); }
    // Only an allocation's: a restarted agent has reattached to all tasks that still run.
    virtual void recovered() {}
};

}  // namespace drover::agent
