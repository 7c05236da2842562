// SPDX-License-Identifier: Apache-2.0
#include "cli/job/task_failure.h"

#include "base/strings.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kLogLines = 10;
constexpr const char* kLogBytes = "4000";

// Returns the event just before the restart policy's first decision, or null.
const model::TaskEvent* first_failure_event(const model::TaskState& state) {
    for (int i = 0; i < state.events_size(); ++i)
        if (const auto& type = state.events(i).type(); type == "Restarting" || type == "Not Restarting")
            return &state.events(std::max(0, i - 1));
    return nullptr;
}

}  // namespace

TaskFailure task_failure(const model::AllocationListStub& alloc) {
    TaskFailure found;
    for (const auto& [task, state] : alloc.task_states()) {
        const auto* event = first_failure_event(state);
        if (!event ||
            (!found.task.empty() && std::pair(event->time(), task) > std::pair(found.time, found.task)))
            continue;
        found = {task, fmt::format("{}: {}", event->type(), replace_all(event->display_message(), "\n", " ")),
                 event->time()};
    }
    return found;
}

std::string log_tail(Invocation& in, const api::Client& client, const std::string& alloc_id,
                     const std::string& task, std::string_view prefix) {
    auto agent = client_for_extras(client);
    const auto id = limit_id(alloc_id, id_length(in));
    std::string text;
    for (const char* type : {"stderr", "stdout"}) {
        const auto log = agent.get(
            "/v1/client/fs/logs/" + alloc_id,
            {{"task", task}, {"type", type}, {"plain", "true"}, {"origin", "end"}, {"offset", kLogBytes}});
        if (!log || trim(log->body).empty()) continue;
        text += fmt::format("\n{}Last lines of its log (drover alloc logs -{} {} {}):", prefix, type, id,
                            shell_word(task));
        for (const auto& line : split(trim(last_lines(log->body, kLogLines)), '\n'))
            text += fmt::format("\n{}  {}", prefix, line);
        break;
    }
    return text;
}

}  // namespace drover::cli
