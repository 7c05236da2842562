// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/checks.h"

#include "base/clock.h"
#include "model/status.h"
#include "tests/sim/cluster/gang_checks.h"
#include "tests/sim/cluster/request_mix_checks.h"

namespace drover::server::sim {
namespace {

// How long a transient inconsistency may last. It exceeds an election plus a new leader's heartbeat grace
// period.
constexpr int64_t kTransientMaxNs = 15 * kMinute;

}  // namespace

void Checks::check(const std::vector<raft::Standing>& servers) {
    for (const auto& server : servers) {
        if (server.role != raft::Role::Leader) continue;
        if (leaders_.try_emplace(server.term, server.id).first->second != server.id)
            findings_.push_back(fmt::format("term {} has two leaders", server.term));
    }
}

void Checks::check(const State& state, int64_t now) {
    since_before_ = std::exchange(since_, {});
    state.nodes.each([&](std::string_view, const NodePtr& node) { check_node(state, *node); });
    state.evals.each([&](std::string_view id, const EvalPtr& eval) {
        if (eval->status() == model::kEvalStatusPending && eval->wait_until() <= now)
            note_transient(fmt::format("evaluation {} of {} is pending", id, eval->job_id()), now);
    });
    const auto gangs = check_gangs_and_arrays(state);
    findings_.insert(findings_.end(), gangs.violations.begin(), gangs.violations.end());
    for (const auto& what : gangs.incomplete) note_transient(what, now);
    if (!request_mix_is_current(state))
        findings_.emplace_back("the request mix differs from the allocations");
    // Allocation names must be unique, except that a canary or an allocation with the status "unknown" may
    // share its name with another allocation.
    std::set<std::string> names;
    state.allocs.each([&](std::string_view, const AllocPtr& record) {
        const auto& alloc = *record->alloc;
        if (model::terminal(alloc) || alloc.client_status() == model::kAllocClientUnknown ||
            alloc.deployment_status().canary())
            return;
        const auto name = model::runs_on_every_node(record->job->type())
                              ? alloc.name() + " on " + alloc.node_name()
                              : alloc.name();
        if (!names.insert(name).second) note_transient(name + " runs twice", now);
    });
}

void Checks::check_node(const State& state, const model::Node& node) {
    int64_t cpu = 0, memory = 0;
    std::set<std::string> taken;
    const auto take = [&](const std::string& what) {
        if (!taken.insert(what).second)
            findings_.push_back(fmt::format("{} of {} is given twice", what, node.name()));
    };
    for (const auto& record : state.node_allocs(node.id())) {
        if (model::terminal(*record->alloc)) continue;
        const auto& given = record->alloc->allocated_resources();
        for (const auto& port : given.shared().ports()) take(fmt::format("port {}", port.value()));
        for (const auto& [name, task] : given.tasks()) {
            cpu += task.cpu().cpu_shares();
            memory += task.memory().memory_mb();
            for (const auto core : task.cpu().reserved_cores()) take(fmt::format("core {}", core));
            for (const auto& device : task.devices())
                for (const auto& id : device.device_ids()) take(id);
        }
    }
    if (cpu > node.node_resources().cpu().cpu_shares() || memory > node.node_resources().memory().memory_mb())
        findings_.push_back(fmt::format("{} is over its capacity: {} MHz, {} MB", node.name(), cpu, memory));
}

void Checks::note_transient(const std::string& what, int64_t now) {
    const auto before = since_before_.find(what);
    const int64_t since = since_[what] = before == since_before_.end() ? now : before->second;
    if (now - since > kTransientMaxNs)
        findings_.push_back(fmt::format("{} for {}", what, format_duration(now - since)));
}

}  // namespace drover::server::sim
