// SPDX-License-Identifier: Apache-2.0
// Loses the only server, restores the snapshot on a new one, and checks what must outlast that.
#include "server-lite/state/feature_level.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

// Returns true if the snapshot lacks the running allocation, but wants its tasks on its node.
bool snapshot_wants(const State& saved, const AllocRecord& record) {
    const auto job = saved.job(record.brief.ns, record.brief.job_id);
    if (!job || job->stop() || record.brief.terminal() || saved.alloc(record.brief.id) ||
        record.alloc->deployment_status().canary())
        return false;
    // With ACLs, a version that the snapshot lacks needs a proof, and the simulated snapshots have no keys.
    if (!saved.access_tokens.empty() && record.job->job_modify_index() > job->job_modify_index())
        return false;
    const bool has_ended = model::runs_to_completion(job->type()) && job->status() == model::kJobStatusDead;
    const auto avoids_node = [&](const model::Constraint& one) {
        return one.operand() == "!=" && one.r_target() == record.alloc->node_name();
    };
    const auto &group = job->task_groups(0), &running = record.job->task_groups(0);
    const bool gang_was_resized = !group.gang().empty() && group.count() != running.count();
    const bool was_added = record.alloc.task_group() == group.name() &&
                           model::alloc_index(record.alloc->name()) >= group.count();
    return !has_ended && !gang_was_resized && !was_added && release_of(*job) == release_of(*record.job) &&
           std::ranges::none_of(job->constraints(), avoids_node);
}

// Returns true if the new servers did not wait for the allocation's node, which has not reported yet or did
// so only after a replacement was placed.
bool was_not_awaited(const State& saved, const State& state, const Attempt& attempt) {
    const auto& alloc = *attempt.alloc;
    if (!is_cut_off(saved.node(alloc.node_id()).get())) return false;
    const auto node = state.node(alloc.node_id());
    const auto replaces = [&](const AllocPtr& other) {
        return other->brief.name == alloc.name() && other->brief.create_index > state.restored;
    };
    return !node || node->restore().reported_index() != state.restored ||
           std::ranges::any_of(state.job_allocs(alloc.namespace_(), alloc.job_id()), replaces);
}

// Returns true if an edit or a retry, which the restore undoes, has made the attempt repeat a success.
bool repeats_success(const Ledger& ledger, const Attempt& attempt) {
    return std::ranges::any_of(ledger.attempts, [&](const auto& other) {
        return other.second.slot == attempt.slot && other.second.placed_at < attempt.placed_at &&
               other.second.succeeded();
    });
}

}  // namespace

void Observer::check_run_numbers(const model::Job& job) {
    const auto run = fmt::format("{} of index {}", job.id(), job.create_index());
    const auto& first = numbered_runs_.try_emplace(job.run_number(), run).first->second;
    cluster_.ledger.check("no run number is issued again", first == run, run + " has that of " + first);
}

bool User::lose_servers() {
    auto& servers = *cluster_.servers;
    const auto lost = cluster_.state();
    std::vector<const Attempt*> wanted;
    for (auto& [id, attempt] : ledger_.attempts) {
        const auto record = lost->alloc(id);
        if (record && attempt.runs("main") && !attempt.node_failed && snapshot_wants(*snapshot_, *record))
            wanted.push_back(&attempt);
    }
    // Real clients refuse the servers of another cluster, which these are until the restore.
    servers.set_refusing(0, true);
    servers.kill(0);
    EXPECT_TRUE(servers.revive(0));
    EXPECT_TRUE(cluster_.world.run_until(
        [&] { return servers.state() && has(*servers.state(), Feature::RunResults); }, kMinute));
    EXPECT_TRUE(servers.restore(*snapshot_, cluster_.world.unix_now() - snapshot_time_));
    servers.set_refusing(0, false);

    // What only the lost servers knew is undone: results, holds, replacements and the order of disks.
    for (auto& [id, intent] : ledger_.intents) {
        for (auto* permits : {&intent.repeat, &intent.reopen, &intent.stop, &intent.discard})
            permits->grant(cluster_.state()->restored);
        intent.held_since.clear();
        intent.launched_by_hand = true;
    }
    for (auto& [id, attempt] : ledger_.attempts) {
        attempt.abandoned = attempt.released = attempt.repeat_allowed = true;
        const auto is_untouched = [](const Process& one) {
            return one.task == "main" && one.running && !one.told_to_stop;
        };
        if (std::ranges::any_of(attempt.processes, is_untouched)) attempt.taken_at = 0;
    }

    cluster_.wait(10);
    for (const auto* attempt : wanted)
        ledger_.check("a restore keeps the tasks that its snapshot wants",
                      cluster_.state()->alloc(attempt->id) || attempt->has_failed_process() ||
                          repeats_success(ledger_, *attempt) ||
                          was_not_awaited(*snapshot_, *cluster_.state(), *attempt),
                      describe(*attempt));
    return true;
}

}  // namespace drover::server::sim::generated
