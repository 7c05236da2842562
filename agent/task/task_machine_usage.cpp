// SPDX-License-Identifier: Apache-2.0
// TaskMachine's record of what the task has used.
#include "agent/task/events.h"
#include "agent/task/task_machine.h"
#include "model/run_usage.h"

namespace drover::agent {

void TaskMachine::on(const task_event::OomKills& kills) {
    // The restart policy's decision must directly follow the exit in the events.
    if (record_.phase() != client::RUNNING && record_.phase() != client::STOPPING) return;
    if (kills.task_id != record_.task_id() || kills.count <= record_.oom_kills()) return;
    const uint64_t added = kills.count - record_.oom_kills();
    record_.set_oom_kills(kills.count);
    auto& usage = *record_.mutable_state()->mutable_usage();
    usage.set_memory_kills(usage.memory_kills() + static_cast<int64_t>(added));
    on(task_event::Note{events::out_of_memory(tick_.now_ns, added, kills.node_out_of_memory)});
}

void TaskMachine::on(const task_event::Used& used) {
    model::add_run_usage(*record_.mutable_state()->mutable_usage(), used.more);
    if (record_.phase() != client::RUNNING) return;  // the next phase stores and reports it
    persist();
    actions_.emplace_back(task_action::Report{});
}

}  // namespace drover::agent
