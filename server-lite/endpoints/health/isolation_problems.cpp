// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/isolation_problems.h"

#include "base/clock.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/admission/namespace_rules.h"

namespace drover::server {
namespace {

// Well above what kill timeouts and ordinary shutdown delays take.
constexpr int64_t kStopOverdueNs = 5 * kMinute;

cluster::Problem& add_warning(ProblemVector& out, const char* kind, std::string_view subject,
                              std::string description) {
    auto& problem = out.emplace_back();
    problem.set_kind(kind);
    problem.set_severity("warning");
    problem.set_subject(std::string(subject));
    problem.set_description(std::move(description));
    return problem;
}

cluster::Problem& add_alloc_warning(ProblemVector& out, const char* kind, const AllocBrief& alloc,
                                    std::string description) {
    auto& problem = add_warning(out, kind, alloc.job_id, std::move(description));
    problem.set_namespace_(std::string(alloc.ns));
    problem.set_job_id(std::string(alloc.job_id));
    problem.set_alloc_id(std::string(alloc.id));
    return problem;
}

// Returns when the tasks began to stop. The modify time is no substitute, since any task event advances it.
int64_t stop_began(const AllocRecord& record) {
    int64_t began = record.brief.modify_time;
    for (const auto& [name, task] : record.alloc->task_states())
        for (const auto& event : task.events())
            if (event.type() == "Killing") began = std::min(began, event.time());
    return began;
}

std::string advice_to_replace(const State& state, const AllocRecord& record) {
    const auto job = state.job(record.brief.ns, record.brief.job_id);
    if (const auto refusal =
            job ? admission::replacement_refusal(state, *job, record.alloc->task_group()) : "";
        !refusal.empty())
        return "It cannot be replaced: " + refusal;
    const auto* group = job ? model::find_group(*job, record.alloc->task_group()) : nullptr;
    const bool must_fit = group && (group->ephemeral_disk().sticky() || group->ephemeral_disk().migrate()) &&
                          isolation_of(state, record.brief.ns) == Isolation::Restricted;
    return fmt::format("{}To replace its allocations, run: drover job restart -reschedule -namespace {} {}",
                       must_fit ? "First check in `alloc status` that its sticky disk fits its size. " : "",
                       record.brief.ns, record.brief.job_id);
}

}  // namespace

ProblemVector find_allocation_problems(const State& state, std::string_view key, TrackedTime& time) {
    ProblemVector out;
    bool level_reported = false;
    state.allocs.each_in(Allocs::ByJob, key, [&](const AllocPtr& record) {
        const auto& alloc = record->brief;
        if (alloc.client_terminal) return;
        if (alloc.server_terminal) {
            const int64_t began = stop_began(*record);
            if (!time.has_reached(began + kStopOverdueNs) || is_cut_off(state.node(alloc.node_id).get()))
                return;
            add_alloc_warning(
                out, "stop-overdue", alloc,
                fmt::format("A stopped allocation is still running and holds its resources. To end "
                            "it, run: drover alloc stop -force -namespace {} {}",
                            alloc.ns, short_id(alloc.id)))
                .set_time(began);
            return;
        }
        const auto level = isolation_of(state, alloc.ns);
        if (level == Isolation::Privileged) return;
        const auto placed = required_isolation(
            model::wire_text(record->alloc.bytes(), model::Allocation::kIsolationFieldNumber));
        if (placed >= level || std::exchange(level_reported, true)) return;
        time.expire();  // the advice depends on the admission policies
        add_alloc_warning(
            out, "isolation-pending", alloc,
            fmt::format("Runs at isolation level {}, below its namespace's {}. {}", isolation_name(placed),
                        isolation_name(level), advice_to_replace(state, *record)));
    });
    return out;
}

ProblemVector find_unisolated_teams(const State& state) {
    ProblemVector out;
    size_t teams = 0;
    state.quota_use.each(
        [&](std::string_view name, const auto&) { teams += name != model::kNamespaceDefault; });
    if (teams < 2) return out;
    state.namespaces.each([&](std::string_view name, const RowPtr<Namespaces>& ns) {
        if (name == model::kNamespaceDefault || !ns->isolation().empty()) return;
        std::set<std::string_view> nodes;
        std::string_view other;
        const auto find_other_team = [&](std::string_view id, std::monostate) {
            const auto record = state.alloc(id);
            if (record->brief.terminal() || !nodes.insert(record->brief.node_id).second) return;
            for (const auto& peer : state.allocs.in(Allocs::ByNode, record->brief.node_id))
                if (!peer->brief.terminal() && peer->brief.ns != name &&
                    peer->brief.ns != model::kNamespaceDefault)
                    other = peer->brief.ns;
        };
        state.allocs.index(Allocs::ByJob)
            .scan_prefix(job_key(name, ""), [&](std::string_view, const auto& ids) {
                ids.each(find_other_team);
                return other.empty();
            });
        if (!other.empty())
            add_warning(
                out, "teams-not-isolated", name,
                fmt::format("Its jobs can take over the nodes that it shares with namespace {}. Choose "
                            "a level: drover namespace apply -isolation baseline {}",
                            other, name));
    });
    return out;
}

std::string describe_disk_pressure(const State& state, const model::NodeReport& report,
                                   const std::function<bool(std::string_view)>& may_read) {
    std::vector<std::string> users;
    std::string others;
    for (const auto& user : report.disk_users()) {
        const auto amount = report.short_of_inodes() ? fmt::format("{} files", user.inodes())
                                                     : fmt::format("{} MB", user.bytes() >> 20);
        if (user.alloc_id().empty() && user.volume_id().empty())
            others = fmt::format(" Outside allocations and volumes: {}.", amount);
        if (const auto record = state.alloc(user.alloc_id()); record && may_read(record->brief.ns))
            users.push_back(fmt::format("{}/{} ({}) {}", record->brief.ns, record->brief.job_id,
                                        short_id(record->brief.id), amount));
        if (const auto volume = state.volumes.get(user.volume_id()); volume && may_read(volume->namespace_()))
            users.push_back(fmt::format("volume {}/{} ({}) {}", volume->namespace_(), volume->name(),
                                        short_id(volume->id()), amount));
    }
    return fmt::format("The disk is nearly {}, so the node takes no new work.",
                       report.short_of_inodes() ? "out of inodes" : "full") +
           others + (users.empty() ? " Free space or inodes there." : " Largest: " + join(users, ", "));
}

}  // namespace drover::server
