// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/queue_candidates.h"

#include "server-lite/broker/blocked_evals.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"
#include "server-lite/state/accounting.h"

namespace drover::server {
namespace {

// A node that joins or returns can make a job fit before its forecast is renewed.
bool is_hopeless(const WaitingJob& waiting, const State& state) {
    return waiting.never_fits() &&
           (waiting.exceeds_quota || waiting.nodes_index == state.table(TableId::Nodes));
}

}  // namespace

bool QueueCandidates::might_fit(const WaitingJob& waiting, std::vector<FreedCapacity::Node>& freed,
                                const State& state, int64_t now) {
    if (waiting.checked == freed_.epoch()) return false;
    if (freed_.anywhere_since(waiting.checked)) return true;
    const auto& eval = *waiting.eval;
    if (freed_.in_quota_since(eval.quota_limit_reached(), waiting.checked)) return true;
    if (waiting.quota_alone) return false;
    if (jobs_.is_covered(waiting, state)) return true;
    return std::ranges::any_of(freed, [&](FreedCapacity::Node& node) {
        const auto fits = [&](const Amounts& need) {
            // Services ignore most reservations.
            return is_service_eval(eval) ? node.free.covers(need)
                                         : node.might_fit(need, {now, waiting.time_limit}, state);
        };
        return waiting.checked < node.epoch &&
               (waiting.needs.empty() || std::ranges::any_of(waiting.needs, fits)) &&
               may_help(eval, node.node->computed_class());
    });
}

// Returns true for a covered job that has not been offered the capacity that was freed last.
bool QueueCandidates::has_unchecked_claim(const WaitingJob& waiting, const State& state, int64_t now) {
    std::vector<FreedCapacity::Node> none;  // a claim does not depend on where capacity was freed
    return waiting.checked != freed_.epoch() && !is_hopeless(waiting, state) &&
           jobs_.is_covered(waiting, state) && might_fit(waiting, none, state, now);
}

WaitingJob* QueueCandidates::next_claimant(const State& state, int64_t now) {
    if (state.quotas.empty()) return nullptr;
    // A guarantee covers services first, and they would displace their own team's batch work.
    for (const bool services : {true, false})
        for (auto& [rank, waiting] : jobs_.ranked()) {
            if (is_service_eval(*waiting.eval) != services) continue;
            if (waiting.covered_since != 0 && !jobs_.is_covered(waiting, state)) waiting.covered_since = 0;
            const bool is_due = waiting.claim_again_at <= now && !waiting.never_fits();
            if (has_unchecked_claim(waiting, state, now) || (is_due && jobs_.is_covered(waiting, state)))
                return &waiting;
        }
    return nullptr;
}

bool QueueCandidates::must_wait_for_claims(const model::Evaluation& eval, const State& state, int64_t now) {
    const bool own_turn = jobs_.has_turn(eval.id());
    if (jobs_.turn() && jobs_.turn()->claims) return !own_turn || !jobs_.ranked().empty();
    // A job lets others go first only once, or it might never start while capacity is freed all the time.
    if (state.quotas.empty() || (own_turn && jobs_.turn()->waiting.postponed)) return false;
    return std::ranges::any_of(jobs_.ranked(), [&, id = queued_job_id(eval)](const auto& other) {
        return has_unchecked_claim(other.second, state, now) && other.first.job != id;
    });
}

int64_t QueueCandidates::allocations_before_teammate(const WaitingJob& waiting, const State& state,
                                                     int64_t now) {
    if (!waiting.job || !jobs_.order().has_rivals(*waiting.job)) return 0;
    const auto& job = *waiting.job;
    double gpus = 0;
    for (const auto& group : job.task_groups()) gpus = std::max(gpus, accelerators_needed(state, job, group));
    if (gpus == 0) return 0;
    const QueueRank own = jobs_.order().rank_of(waiting);
    auto freed = freed_.nodes(state);
    for (auto it = jobs_.ranked().upper_bound(own); it != jobs_.ranked().end() && own.is_peer_of(it->first);
         ++it) {
        const auto& other = it->second;
        const bool is_teammate = other.job && other.job->namespace_() == job.namespace_() &&
                                 other.job->submitter() != job.submitter();
        if (!is_teammate || !(other.postponed || might_fit(other, freed, state, now))) continue;
        const int64_t lead = milligpus_held_by(state, job.namespace_(), other.job->submitter()) -
                             milligpus_held_by(state, job.namespace_(), job.submitter());
        return std::max<int64_t>(1, std::llround(static_cast<double>(lead) / kMilliPerUnit / gpus));
    }
    return 0;
}

}  // namespace drover::server
