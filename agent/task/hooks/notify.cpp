// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/notify.h"

#include "agent/host/driver.h"
#include "agent/task/events.h"
#include "agent/task/hooks/hook.h"
#include "proto/client/state.pb.h"

namespace drover::agent {

TaskStore task_store(TaskControl& control, const std::shared_ptr<Tokens>& tokens) {
    const auto& context = *control.context();
    return {tokens, {context.alloc->id(), context.task->name()}};
}

void notify_task(TaskControl& control, const TaskStore& store, std::weak_ptr<LifecycleHook> hook,
                 const TaskChange& change) {
    if (control.record().phase() != client::RUNNING) return;
    if (change.mode == "restart") {
        if (!control.stop_request().restarts()) control.restart(change.reason, false);
        return;
    }
    auto done = callback_on(
        control.strand(), std::move(hook), [&control, store, change](LifecycleHook&, const Status& sent) {
            if (!sent && plugin_lost(sent.error())) return;
            for (const auto& [key, time] : change.pending) store.acknowledge(key, time);
            if (!sent)
                control.emit_event(
                    events::hook_failed(unix_now(), change.signal_failure + ": " + sent.error().message()));
        });
    if (change.mode != "signal") return done(Status());
    control.signal(change.signal, change.reason, std::move(done));
}

}  // namespace drover::agent
