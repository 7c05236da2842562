// SPDX-License-Identifier: Apache-2.0
// TaskRunner's delivery of a group's `warning` signal.
#include "agent/task/events.h"
#include "agent/task/task_runner.h"
#include "base/clock.h"
#include "base/sys/init_wire.h"
#include "plugin-sdk/process/signal_all.h"

namespace drover::agent {

void TaskRunner::warn(const std::string& signal, const std::string& reason, const std::string& key) {
    const auto found = driver();
    if (!found || std::exchange(warning_in_flight_, true)) return;
    const auto done = [this, signal, reason, key](const Status& sent) {
        warning_in_flight_ = false;
        if (!sent && plugin_lost(sent.error())) return;  // repeated once the task has been recovered
        set_hook_state(kWarningStateKey, key);
        emit_event(sent ? events::signaling(unix_now(), signal, reason)
                        : events::driver_message(unix_now(), fmt::format("Cannot send the warning {}: {}",
                                                                         signal, sent.error().message())));
    };
    if (runs_under_init()) return send_warning(init::kWarnRequestName, false, done);
    (*found)->capabilities(on_strand([signal, done](TaskRunner& self, Result<sdk::Capabilities> able) {
        if (!able) return done(able.error());
        // Drivers that were built without the SDK may replace a signal that they do not know with another.
        self.send_warning(signal, able->self_contained, done);
    }));
}

void TaskRunner::send_warning(const std::string& signal, bool to_all,
                              std::function<void(const Status&)> done) {
    const auto found = driver();
    if (!found) return done(found.error());
    (*found)->signal_task(record().task_id(), std::string(to_all ? sdk::kAllProcessesPrefix : "") + signal,
                          on_strand([signal, to_all, done](TaskRunner& self, Result<void> sent) {
                              if (sent || !to_all || plugin_lost(sent.error())) return done(sent);
                              self.send_warning(signal, false, done);
                          }));
}

}  // namespace drover::agent
