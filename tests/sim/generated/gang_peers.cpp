// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/gang_peers.h"

#include "model/gangs.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "server-lite/scheduler/reconcile/handover.h"

namespace drover::server::sim::generated {

namespace {

bool has_successor(const Ledger& ledger, const Attempt& attempt) {
    return std::ranges::any_of(ledger.attempts,
                               [&](const auto& other) { return other.second.previous == attempt.id; });
}

struct PeerWatch {
    Client& client;
    Attempt& attempt;
    Process& process;
    int64_t delay;
    std::set<const Process*> peers = {};

    void operator()() {
        if (!process.running) return;
        for (const auto& [id, other] : client.ledger.attempts) {
            if (other.job_id != attempt.job_id || other.slot == attempt.slot || other.stop_known) continue;
            for (const auto& one : other.processes)
                if (one.task == "main" && one.running && !has_successor(client.ledger, other))
                    peers.insert(&one);
        }
        const auto is_gone = [](const Process* peer) {
            return !peer->running && (peer->exit_code != 0 || peer->told_to_stop);
        };
        if (std::ranges::none_of(peers, is_gone)) {
            client.world.after(kSecond / 2, *this);
            return;
        }
        client.world.after(delay, [*this] {
            process.missed_peer = process.running;
            client.exit_process(attempt, process, 0, 1);
        });
    }
};

// Returns true if a process ended for a reason that the servers cannot take for an interruption.
bool has_own_failure(const Attempt& attempt) {
    const auto failed = [&](const Process& one) {
        if (one.running || one.told_to_stop || one.missed_peer || one.exit_code == 0) return false;
        const bool unnoticed_power_loss = !one.exit_code && !attempt.unreachable;
        return one.exit_code || unnoticed_power_loss;
    };
    return std::ranges::any_of(attempt.processes, failed) || attempt.restart_began_at != 0;
}

}  // namespace

void watch_peers(Client& client, Attempt& attempt, Process& process, int64_t delay) {
    PeerWatch{client, attempt, process, delay}();
}

void check_gang_restart(Ledger& ledger, const State& state, const AllocRecord& placed) {
    const auto& job = *placed.job;
    const auto previous = state.alloc(placed.alloc->previous_allocation());
    const auto node = previous ? state.node(previous->brief.node_id) : nullptr;
    if (!node || node->status() != model::kNodeStatusDisconnected || job.type() != model::kJobTypeBatch ||
        !model::recovers_together(job, placed.alloc.task_group()))
        return;
    const auto placed_together =
        std::ranges::count(state.job_allocs(job.namespace_(), job.id()), placed.brief.create_index,
                           [](const AllocPtr& one) { return one->brief.create_index; });
    const bool is_whole =
        placed_together > 1 && placed_together == job.task_groups(0).count() * job.task_groups_size();
    if (!is_whole || node->modify_index() > placed.brief.create_index) return;
    const auto handover = handover_of(state, placed, placed.brief.create_time + 2 * kSecond);
    ledger.check("a gang restarts together",
                 handover.predecessors().empty() || !handover.predecessors(0).stopping(),
                 std::string(placed.brief.name));
}

void check_interrupted_gang(Ledger& ledger, const State& state, const model::Job& job) {
    const auto& group = job.task_groups(0);
    if (!model::recovers_together(job, group.name()) || !model::allows_requeue(group) || job.version() != 0 ||
        state.restored != 0)
        return;
    bool missed_peer = false, lost_node = false;
    for (const auto& [id, attempt] : ledger.attempts) {
        if (attempt.job_id != job.id()) continue;
        if (has_own_failure(attempt)) return;
        missed_peer = missed_peer || std::ranges::any_of(attempt.processes, &Process::missed_peer);
        lost_node = lost_node || attempt.node_failed;
    }
    if (!missed_peer) return;
    const auto& outcome = state.summary(job.namespace_(), job.id())->outcome();
    ledger.check("an interruption does not fail a gang", outcome != model::kRunFailed, job.id());
    // A retry that precedes the news of a node's failure is recorded, and only stops counting afterwards.
    if (lost_node) return;
    for (const auto& record : state.job_allocs(job.namespace_(), job.id()))
        ledger.check("an interruption uses no retry", record->alloc->reschedule_tracker().events().empty(),
                     std::string(record->brief.name));
}

}  // namespace drover::server::sim::generated
