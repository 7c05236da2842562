// SPDX-License-Identifier: Apache-2.0
#include "cli/job/task_failure.h"

#include <set>
#include <span>

#include "base/strings.h"
#include "model/check_text.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kLogLines = 10;
constexpr const char* kLogBytes = "4000";

constexpr std::string_view kUnhealthyEvent = "Alloc Unhealthy";

struct FailureEvent {
    const model::AllocationListStub* alloc = nullptr;
    std::string task;
    const model::TaskState* state = nullptr;
    int index = 0;  // into state->events()

    const model::TaskEvent& event() const { return state->events(index); }
    bool task_runs() const { return state->state() == model::kTaskStateRunning; }
    // All tasks of an unhealthy allocation get the same event, so on a tie one that is not running is first.
    auto order() const { return std::tuple(event().time(), task_runs(), std::string_view(task)); }
};

// Returns the index of the event before the restart policy's first decision, or of the one that marked the
// allocation unhealthy.
std::optional<int> first_failure_index(const model::TaskState& state, int64_t since) {
    for (int i = 0; i < state.events_size(); ++i) {
        if (state.events(i).time() < since) continue;
        const auto& type = state.events(i).type();
        if (type == "Restarting" || type == "Not Restarting") return std::max(0, i - 1);
        if (type == kUnhealthyEvent) return i;
    }
    return std::nullopt;
}

std::optional<FailureEvent> earliest_failure(std::span<const model::AllocationListStub> allocs,
                                             int64_t since = 0) {
    std::optional<FailureEvent> found;
    for (const auto& alloc : allocs)
        for (const auto& [task, state] : alloc.task_states()) {
            const auto index = first_failure_index(state, since);
            if (!index) continue;
            FailureEvent failure{&alloc, task, &state, *index};
            if (!found || failure.order() < found->order()) found = std::move(failure);
        }
    return found;
}

std::string event_text(const model::TaskEvent& event) {
    return fmt::format("{}: {}", event.type(), replace_all(event.display_message(), "\n", " "));
}

// Returns a line for each failing check of the allocation.
std::string failing_checks(const api::Client& client, const std::string& alloc_id, std::string_view prefix) {
    model::AllocChecks checks;
    auto agent = client_for_extras(client);
    if (!agent.get_message(fmt::format("/v1/client/allocation/{}/checks", alloc_id), checks)) return "";
    std::set<std::string> lines;
    for (const auto& [id, check] : checks.by_id())
        if (check.status() == "failure") {
            const auto text = model::failing_check_text(check.service(), check.check(), check.output());
            lines.insert(fmt::format("\n{}{}", prefix, replace_all(text, "\n", " ")));
        }
    return join({lines.begin(), lines.end()}, "");
}

}  // namespace

TaskFailure task_failure(const model::AllocationListStub& alloc, int64_t since) {
    const auto failure = earliest_failure({&alloc, 1}, since);
    return failure ? TaskFailure{failure->task, event_text(failure->event())} : TaskFailure();
}

std::string failure_report(Invocation& in, const api::Client& client,
                           const std::vector<model::AllocationListStub>& allocs, std::string_view prefix) {
    const auto failure = earliest_failure(allocs);
    if (!failure) return "";
    const auto& event = failure->event();
    const auto id = quoted(limit_id(failure->alloc->id(), id_length(in)));
    auto text = fmt::format("{}{}: ", prefix, format_time(event.time()));
    if (event.type() != kUnhealthyEvent) {
        text +=
            fmt::format("Task {} of allocation {} failed: {}", quoted(failure->task), id, event_text(event));
    } else {
        text += fmt::format("Allocation {} is unhealthy: {}", id,
                            replace_all(event.display_message(), "\n", " "));
        if (failure->task_runs())
            text += failing_checks(client, failure->alloc->id(), prefix);
        else if (failure->index > 0)
            text +=
                fmt::format("\n{}Task {} is not running. Its last event: {}", prefix, quoted(failure->task),
                            event_text(failure->state->events(failure->index - 1)));
    }
    return text + log_tail(in, client, failure->alloc->id(), failure->task, prefix);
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
