// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/maintenance.h"

#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

constexpr const char* kAnnouncedStartKey = "start";  // in the drain's metadata
constexpr int kOverdueObservationsMax = 20;

void check_new_batch_work(Ledger& ledger, const State& before, const State& state, const model::Node& node) {
    for (const auto& record : state.node_allocs(node.id())) {
        const auto eval = state.eval(record->brief.eval_id);
        const bool knew = eval && eval->create_index() > node.modify_index();
        if (before.alloc(record->brief.id) || record->job->type() != model::kJobTypeBatch || !knew ||
            state.restored != before.restored)
            continue;
        const auto& alloc = *record->alloc;
        const int64_t limit = model::find_group(*record->job, alloc.task_group())->max_run_duration();
        const int64_t end =
            alloc.gang().deadline() != 0 ? alloc.gang().deadline() : alloc.create_time() + limit;
        ledger.check("batch work ends before an announced drain",
                     limit > 0 && end <= node.maintenance().start_at() + kSecond, alloc.name());
    }
}

}  // namespace

std::optional<bool> change_announcement(Cluster& cluster, const Step& step, const model::Node& node) {
    cluster::NodeUpdateDrainRequest request;
    request.set_node_id(node.id());
    if (step.verb == "undrain" && node.maintenance().has_drain_spec()) {
        request.set_mark_eligible(true);
        return cluster.call("Node.UpdateDrain", request);
    }
    if (step.verb != "announce-drain") return std::nullopt;
    request.mutable_drain_spec()->set_deadline(step.number("deadline", 1) * kSecond);
    request.set_start_at(cluster.world.unix_now() + step.number("in", 1) * kSecond);
    request.set_duration(step.number("for") * kSecond);
    (*request.mutable_meta())[kAnnouncedStartKey] = std::to_string(request.start_at());
    return cluster.call("Node.UpdateDrain", request);
}

void MaintenanceChecker::observe(Cluster& cluster, const State* before, const State& state) {
    auto& ledger = cluster.ledger;
    const int64_t now = cluster.world.unix_now();
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        const auto& drain = node->last_drain();
        const auto announced = drain.meta().find(kAnnouncedStartKey);
        const auto was = before ? before->node(node->id()) : nullptr;
        const bool began =
            announced != drain.meta().end() && (!was || was->last_drain().started_at() != drain.started_at());
        if (began)
            ledger.check("an announced drain begins on time",
                         drain.updated_at() >= std::stoll(announced->second), node->name() + " is early");
        const bool pending = node->maintenance().has_drain_spec();
        if (pending && before && before->index != state.index)
            check_new_batch_work(ledger, *before, state, *node);
        // Tasks may be signalled before the next observation.
        const bool due = pending && node->maintenance().start_at() <= now + kSecond;
        auto& overdue = overdue_[node->id()];
        overdue = due ? overdue + 1 : 0;
        if (due)
            ledger.check("an announced drain begins on time", overdue <= kOverdueObservationsMax,
                         node->name() + " is late");
        if (!due && !began) return;
        for (auto& [id, attempt] : ledger.attempts)
            attempt.stop_allowed |= attempt.node == node->name() && attempt.reported_at == 0;
    });
}

}  // namespace drover::server::sim::generated
