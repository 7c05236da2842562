// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/alloc_failure.h"

#include "base/strings.h"
#include "model/endings.h"
#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/serving/serving.h"

namespace drover::server {
namespace {

constexpr size_t kSummaryBytesMax = 400;

// Returns the event at `index`, or the restart request that caused it, such as that of `check_restart`.
const model::TaskEvent& root_cause(const model::TaskState& task, int index) {
    if (task.events(index).type() == "Terminated")
        for (int i = index - 1; i >= 0 && task.events(i).type() != "Started"; --i)
            if (task.events(i).type() == "Restart Signaled") return task.events(i);
    return task.events(index);
}

// Returns the event that explains a task's latest failure, or null. The restart policy's decision directly
// follows that event.
const model::TaskEvent* failure_event(const model::TaskState& task) {
    for (int i = task.events_size() - 1; i >= 0; --i) {
        const auto& event = task.events(i);
        if (event.type() == "Not Restarting" || (event.start_delay() > 0 && !task.failed()))
            return &root_cause(task, std::max(0, i - 1));
        if (event.fails_task()) return &event;
    }
    return nullptr;
}

std::string failure_text(const model::TaskEvent& event) {
    if (event.type() != "Terminated") return "failed: " + event.display_message();
    // A driver that cannot get the exit status reports an error, and leaves the code at 0.
    if (event.exit_code() == 0 && event.signal() == 0)
        return event.message().empty() ? "exited with code 0, but is expected to keep running"
                                       : "failed: " + event.message();
    const auto text = event.signal() != 0 ? fmt::format("was killed by signal {}", event.signal())
                                          : fmt::format("exited with code {}", event.exit_code());
    return event.message().empty() ? text : fmt::format("{} ({})", text, event.message());
}

}  // namespace

bool stopped_while_crashing(const AllocRecord& record) {
    if (record.brief.deployment_id.empty() || record.brief.healthy.value_or(false) ||
        record.brief.client_status != model::kAllocClientComplete)
        return false;
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    return std::ranges::any_of(alloc.task_states(),
                               [](const auto& task) { return failure_event(task.second) != nullptr; });
}

std::string summary_line(std::string_view text) {
    text = trim(text);
    auto line = valid_utf8(std::string(text.substr(0, kSummaryBytesMax)));
    std::ranges::replace_if(
        line, [](unsigned char c) { return c < ' '; }, ' ');
    return text.size() > kSummaryBytesMax ? line + "..." : line;
}

// Blames the task that failed first, since its failure stops the others.
AllocFailure diagnose_alloc(const AllocRecord& record) {
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    AllocFailure found{fmt::format("Allocation {:.8} is {}", alloc.id(), alloc.client_status()),
                       alloc.modify_time(), alloc.id()};
    if (timed_out(record))
        found.description = fmt::format("Allocation {:.8} reached its time limit", alloc.id());
    else if (alloc.desired_status() == model::kAllocDesiredEvict)
        found.description = fmt::format("Allocation {:.8} was preempted", alloc.id());
    else if (model::stop_reason(alloc) == model::STOP_NODE_LOST)
        found.description = fmt::format("Allocation {:.8} was lost, because node {:?} went down", alloc.id(),
                                        alloc.node_name());
    else if (alloc.client_status() == model::kAllocClientUnknown)
        found.description +=
            fmt::format(": node {:?} is unreachable, and may still be running it", alloc.node_name());
    else if (!alloc.client_description().empty())
        found.description += ": " + alloc.client_description();
    const bool crashed = stopped_while_crashing(record);
    for (const auto& [name, task] : alloc.task_states()) {
        const auto* event = task.failed() || crashed || awaits_restart(task) ? failure_event(task) : nullptr;
        // The name breaks ties, because the order of a map differs between servers.
        if (!event ||
            (!found.task.empty() && std::pair(event->time(), name) > std::pair(found.time, found.task)))
            continue;
        found.task = name;
        found.time = event->time();
        found.description = fmt::format("Task \"{}\" {}", name, failure_text(*event));
        if (!task.failed() && !crashed)
            found.description += fmt::format("; restart {} is pending", task.restarts());
    }
    if (!found.task.empty() && model::ended_by_interruption(alloc) && model::is_shut_down(alloc))
        found.description += " when its node shut down";
    found.description = summary_line(found.description);
    return found;
}

}  // namespace drover::server
