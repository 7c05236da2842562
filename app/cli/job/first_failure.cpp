// SPDX-License-Identifier: Apache-2.0
#include "cli/job/first_failure.h"

#include "base/strings.h"
#include "model/check_text.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kLogLines = 10;
constexpr const char* kLogBytes = "4000";

constexpr std::string_view kUnhealthy = "Alloc Unhealthy";

struct Failure {
    const model::AllocationListStub* alloc = nullptr;
    std::string task;
    const model::TaskState* state = nullptr;
    int event = 0;  // index into state->events()

    const model::TaskEvent& what() const { return state->events(event); }
    // Sort key for choosing the failure to report: the earliest first. All tasks of an unhealthy allocation
    // get the same event, so on a tie a task that is not running comes first.
    auto order() const {
        return std::tuple(what().time(), state->state() == model::kTaskStateRunning, std::string_view(task));
    }
};

// Returns the index of the event that describes the task's first failure: the event just before "Restarting"
// or "Not Restarting", or the one that marked the allocation unhealthy. Returns -1 if there is none.
int failure_of(const model::TaskState& state) {
    for (int i = 0; i < state.events_size(); ++i) {
        const auto& type = state.events(i).type();
        if (type == "Restarting" || type == "Not Restarting") return std::max(0, i - 1);
        if (type == kUnhealthy) return i;
    }
    return -1;
}

Failure earliest(const std::vector<model::AllocationListStub>& allocs) {
    Failure found;
    for (const auto& alloc : allocs)
        for (const auto& [task, state] : alloc.task_states()) {
            const Failure here{&alloc, task, &state, failure_of(state)};
            if (here.event >= 0 && (!found.alloc || here.order() < found.order())) found = here;
        }
    return found;
}

std::string event_text(const model::TaskEvent& event) {
    return fmt::format("{}: {}", event.type(), replace_all(event.display_message(), "\n", " "));
}

// Returns one line for each failing health check of the allocation.
std::string failing_checks(api::Client& agent, const std::string& alloc_id, std::string_view prefix) {
    model::AllocChecks checks;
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

std::string failure_event(const model::AllocationListStub& alloc) {
    const std::vector allocs = {alloc};
    const auto failure = earliest(allocs);
    return failure.alloc ? event_text(failure.what()) : "";
}

std::string first_failure(Invocation& in, api::Client& client,
                          const std::vector<model::AllocationListStub>& allocs, std::string_view prefix) {
    const auto failure = earliest(allocs);
    if (!failure.alloc) return "";
    const auto& event = failure.what();
    const auto id = limit_id(failure.alloc->id(), id_length(in));
    auto text = fmt::format("{}{}: Task {} of allocation {} failed: {}", prefix, format_time(event.time()),
                            quoted(failure.task), quoted(id), event_text(event));
    auto agent = client_for_extras(client);
    if (event.type() == kUnhealthy) {
        text = fmt::format("{}{}: Allocation {} is unhealthy: {}", prefix, format_time(event.time()),
                           quoted(id), replace_all(event.display_message(), "\n", " "));
        if (failure.state->state() == model::kTaskStateRunning)
            text += failing_checks(agent, failure.alloc->id(), prefix);
        else if (failure.event > 0)
            text += fmt::format("\n{}Task {} is not running. Its last event: {}", prefix,
                                quoted(failure.task), event_text(failure.state->events(failure.event - 1)));
    }
    return text + log_tail(in, agent, failure.alloc->id(), failure.task, prefix);
}

std::string log_tail(Invocation& in, api::Client& agent, const std::string& alloc_id, const std::string& task,
                     std::string_view prefix) {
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
