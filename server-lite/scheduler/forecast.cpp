// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/forecast.h"

#include <algorithm>

#include "base/clock.h"
#include "model/gangs.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/scheduler/forecast_nodes.h"
#include "server-lite/scheduler/forecast_quota.h"
#include "server-lite/scheduler/oversize.h"
#include "server-lite/scheduler/place/availability.h"
#include "server-lite/scheduler/place/avoided_nodes.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"
#include "server-lite/scheduler/quota/reservation.h"
#include "server-lite/scheduler/repairs.h"

namespace drover::server {
namespace {

// The number of nodes, beyond the gang's size, whose allocations are read in a first attempt.
constexpr size_t kForecastNodes = 256;
constexpr int64_t kPinnedMinNs = kHour;

class Forecaster {
 public:
    Forecaster(const ScheduleInput& input, const model::Job& job, const model::Evaluation& failed)
        : input_(input),
          state_(*input.state),
          queue_(*input.queue),
          job_(job),
          failed_(failed),
          now_(input.now),
          demand_(state_, job, failed) {
        out_.set_namespace_(job.namespace_());
        out_.set_job_id(job.id());
        out_.set_made_at(now_);
        out_.set_time_limit(time_limit_of(job));
        out_.set_quota(headroom_.name());
        out_.set_overrides(queue_.previous().overrides());
        out_.set_lapsed_until(queue_.previous().lapsed_until());
    }

    model::Forecast run() {
        if (exceeds_quota(failed_) || demand_.groups.empty() || awaits_restore(failed_)) return out_;
        read_quota();
        lacks_only_quota_ = waits_for_quota_alone(failed_);
        for (const auto& demand : demand_.steps)
            if (claim_.empty()) claim_ = headroom_.claim(demand);
        if (lacks_only_quota_ && quota_.within_limits_at == kNeverEnds) {
            blame_services();
            return out_;
        }
        const auto& candidates = nodes_.emplace(input_, demand_).candidates();
        const size_t few = std::min(candidates.size(), kForecastNodes + demand_.allocations);
        // Estimated ends change as allocations age. Moving to other nodes each time would drain none of them,
        // so such a reservation stays for a while, and twice as long after each move.
        const bool pinned =
            now_ < queue_.previous().pinned_until() &&
            search(static_cast<size_t>(std::ranges::count(candidates, true, &Candidate::previous))) &&
            !leave_absent_node(few);
        if (!pinned && out_.outcome() != model::Forecast::FITS && !search(few) &&
            (few == candidates.size() || !search(candidates.size())))
            explain_failure();
        if (out_.outcome() != model::Forecast::FITS) return out_;
        pinned ? keep_reserved_devices() : prefer_own_capacity();
        nodes_->note_unavailable(out_);
        // A namespace at its limit must not hold idle nodes too. Nodes that the job once had to wait for stay
        // reserved, or it could wait for nodes and for quota in turn for ever.
        if (quota_decides_ && reserved_nodes(queue_.previous()).empty())
            for (auto& placed : *out_.mutable_placements()) placed.clear_node_id();
        lapse_if_overridden(state_, job_, queue_, out_);
        if (out_.outcome() != model::Forecast::FITS) return out_;
        out_.set_holds_guarantee(holds_guarantee());
        // Later work of the quota would keep the job from reclaiming, or push other quotas' guaranteed work
        // onto its nodes.
        out_.set_needs_guarantee(out_.holds_guarantee() && (reclaims_ || out_.overrides() > 0));
        note_reclaim();
        if (pinned)
            out_.set_pinned_until(queue_.previous().pinned_until());
        else if (out_.estimated())
            out_.set_pinned_until(now_ + std::max(kPinnedMinNs, now_ - queue_.waiting_since()));
        if (is_distant(out_)) nodes_->leave_open(out_);
        return out_;
    }

 private:
    using Candidate = ForecastNodes::Candidate;
    using NodeIds = ForecastNodes::NodeIds;

    // Returns true, and settles the outcome, if the job is larger than its whole quota.
    bool exceeds_quota(const model::Evaluation& eval) {
        const auto verdict = quota_forecast(eval);
        if (verdict.outcome() != model::Forecast::NEVER_FITS) return false;
        out_.MergeFrom(verdict);
        return true;
    }

    ExpectedEnd end_of(const AllocPtr& record) const {
        const bool victim = may_preempt(state_.config(), job_.type()) && is_preemptible(*record, job_) &&
                            !guarantees_.protects(*victims_.of(record));
        const ExpectedEnd end = victim ? ExpectedEnd{now_} : expected_end(*record, now_);
        const int64_t reclaimable_at = min_run_time_end(record);
        // Like a time limit, the end of a minimum run time is certain, and so replaces an estimate.
        const bool is_reclaimed = now_ < reclaimable_at && (end.estimated || reclaimable_at < end.time);
        return is_reclaimed ? ExpectedEnd{reclaimable_at} : end;
    }

    // Returns 0 unless the job could reclaim the allocation's resources after a minimum run time.
    int64_t min_run_time_end(const AllocPtr& record) const {
        if (claim_.empty()) return 0;
        const auto victim = victims_.of(record);
        const int64_t time = guarantees_.min_run_time_end(*victim);
        return time > now_ && guarantees_.yields(*victim, claim_) ? time : 0;
    }

    // Marks the reservation of a covered job that will evict borrowers.
    void note_reclaim() {
        if (claim_.empty()) return;
        out_.set_reclaims(reclaims_);
        for (const auto node_id : reserved_nodes(out_))
            state_.allocs.each_in(Allocs::ByNode, node_id, [&](const AllocPtr& record) {
                if (!holds_resources(*record) || min_run_time_end(record) != out_.start()) return;
                out_.set_reclaims(true);
                out_.set_description("waiting for the min_run_time of jobs that borrow its guarantee");
            });
    }

    void read_quota() {
        if (out_.quota().empty()) return;
        std::vector<AllocEnding> endings;
        for (const auto& record : allocs_of_quota(state_, out_.quota()))
            if (!demand_.is_fellow_member(*record)) endings.push_back({end_of(record), record.get()});
        quota_ = quota_outlook(headroom_, demand_.steps, std::move(endings), now_);
    }

    // Runs the scheduler as if everything that is expected to end by `time` had ended, except for other
    // quotas' allocations that were placed up to `kept_until`. `only` limits that to some nodes.
    Decision schedule_at(int64_t time, int64_t kept_until = 0,
                         const std::optional<NodeIds>& only = {}) const {
        const auto is_left_out = [&](std::string_view node_id) { return only && !only->contains(node_id); };
        auto reservations = reservations_at(queue_, time);
        std::erase_if(reservations, [&](const model::Forecast* one) {
            return only && (out_.quota().empty() || one->quota() != out_.quota()) &&
                   std::ranges::all_of(one->placements(), is_left_out, &model::Allocation::node_id);
        });
        FutureStart future{time};
        for (const auto& candidate : nodes_->candidates())
            if (nodes_->is_away(candidate) && candidate.availability.away_until <= time)
                future.returned_nodes.insert(candidate.node->id());
        ScheduleInput input = input_;
        input.future = &future;
        input.queue = nullptr;
        input.contended = false;
        input.placements_max = 1;  // a gang is still placed whole
        input.prepare = [&](Placer& placer) {
            for (const auto& candidate : nodes_->candidates()) {
                if (std::min(candidate.usable_at, quota_.within_guarantee_at) > time ||
                    is_left_out(candidate.node->id()))
                    continue;
                for (const auto& [end, record] : candidate.endings)
                    if (end.time <= time && (record->brief.create_time > kept_until || end.time <= now_ ||
                                             quota_name_of(state_, record->brief.ns) == out_.quota()))
                        placer.vacate(*record);
            }
            placer.set_covered_since(queue_.covered_since());
            placer.vacate_quota(quota_.endings, time);
            placer.respect(reservations, time);
        };
        return schedule(input);
    }

    // Looks for the earliest start, waiting only for allocations on the first `count` candidates. Returns
    // true if the outcome is settled.
    bool search(size_t count) {
        nodes_->read_endings(count, [this](const AllocPtr& record) { return end_of(record); });
        const int64_t nodes_at = std::min(nodes_->lower_bound(), quota_.within_guarantee_at);
        std::vector<int64_t> times = {std::max(nodes_at, quota_.within_limits_at)};
        if (times[0] == kNeverEnds) return false;
        quota_decides_ = times[0] > nodes_at || (times[0] == now_ && lacks_only_quota_);
        if (try_start(times[0])) return true;
        const auto add = [&](ExpectedEnd end) {
            if (end.time > times[0] && end.time != kNeverEnds) times.push_back(end.time);
        };
        for (const auto& candidate : nodes_->candidates()) {
            add({candidate.availability.away_until});
            for (const auto& ending : candidate.endings) add(ending.end);
        }
        for (const auto& ending : quota_.endings) add(ending.end);
        for (const auto& reservation : queue_.reservations()) add(expected_end(reservation));
        std::ranges::sort(times);
        times.erase(std::unique(times.begin(), times.end()), times.end());
        // An exponential search, because the start is usually close to the bound.
        size_t too_early = 0, fits = times.size();
        for (size_t step = 1; too_early + 1 < fits && out_.description().empty(); step *= 2) {
            const size_t at = too_early + std::min(step, (fits - too_early) / 2);
            (try_start(times[at]) ? fits : too_early) = at;
        }
        return fits < times.size();
    }

    // Moves a reservation that waits only for an absent node, if other nodes are free earlier. Returns true
    // if it has moved.
    bool leave_absent_node(size_t count) {
        const auto decides_start = [&](const Candidate& one) {
            return nodes_->is_away(one) && one.availability.away_until == out_.start() &&
                   reserves_node(out_, one.node->id());
        };
        if (std::ranges::none_of(nodes_->candidates(), decides_start)) return false;
        const int64_t return_time = out_.start();
        auto kept = std::tuple(out_, quota_decides_, reclaims_);
        if (search(count) && out_.start() < return_time) return true;
        std::tie(out_, quota_decides_, reclaims_) = std::move(kept);
        return false;
    }

    // What another quota's guarantee covers usually goes to that quota's next job, and the job's own quota
    // would meanwhile refill the nodes that it holds. So the job reserves those, unless that doubles its
    // wait.
    void prefer_own_capacity() {
        const int64_t earliest = out_.start();
        if (quota_.within_guarantee_at == kNeverEnds || !awaits_covered_work()) return;
        std::vector<int64_t> times;
        for (const auto& ending : quota_.endings)
            if (const int64_t time = std::max(ending.end.time, earliest); time - earliest < earliest - now_)
                times.push_back(time);
        times.erase(std::unique(times.begin(), times.end()), times.end());
        const bool quota_decided = quota_decides_;
        // The last attempt that succeeds is the earliest, and stays in the forecast.
        std::ignore =
            std::ranges::partition_point(times, [&](int64_t time) { return !try_start(time, now_); });
        quota_decides_ = quota_decided && out_.start() == earliest;
    }

    // Within its nodes too, a reservation must not move to the GPUs that have just been refilled.
    void keep_reserved_devices() {
        const auto& previous = queue_.previous();
        if (!out_.estimated() || reclaims_ || reserved_nodes(previous) != reserved_nodes(out_)) return;
        const auto before = reserved_use(previous), after = reserved_use(out_);
        if (before.devices.empty() || before.devices != after.devices || !is_intact(state_, previous)) return;
        *out_.mutable_placements() = previous.placements();
    }

    bool awaits_covered_work() const {
        const auto is_awaited = [&](const AllocEnding& one) {
            return one.end.time > now_ && one.end.time <= out_.start() &&
                   guarantees_.protects(*victims_.of(state_.alloc(one.record->brief.id)));
        };
        return std::ranges::any_of(nodes_->candidates(), [&](const Candidate& candidate) {
            return reserves_node(out_, candidate.node->id()) &&
                   std::ranges::any_of(candidate.endings, is_awaited);
        });
    }

    // See schedule_at() for `kept_until`.
    bool try_start(int64_t time, int64_t kept_until = 0) {
        std::optional<NodeIds> relevant;
        // Preemption can free capacity on any node.
        if (!headroom_.has_guarantee() && !may_preempt(state_.config(), job_.type())) {
            // With a quota, the first member that finds a node tells whether the quota is the obstacle.
            const auto wanted = static_cast<int64_t>(out_.quota().empty() ? demand_.allocations : 1);
            relevant = nodes_->relevant_at(time, wanted);
            if (!relevant) {
                quota_decides_ = false;
                return false;
            }
        }
        const auto decision = schedule_at(time, kept_until, relevant);
        if (decision.plan.placements().empty()) {
            quota_decides_ = waits_for_quota_alone(decision.eval);
            return out_.placements().empty() && exceeds_quota(decision.eval);
        }
        reclaims_ = false;
        out_.set_outcome(model::Forecast::FITS);
        out_.set_start(time);
        out_.clear_placements();
        std::set<std::string_view> chosen;
        for (const auto& alloc : decision.plan.placements()) {
            auto& placed = *out_.add_placements();
            placed.set_node_id(alloc.node_id());
            placed.set_namespace_(alloc.namespace_());
            placed.set_isolation(alloc.isolation());
            *placed.mutable_allocated_resources() = alloc.allocated_resources();
            chosen.insert(alloc.node_id());
            reclaims_ |= !alloc.preempted_allocations().empty();
        }
        out_.set_estimated(std::ranges::any_of(nodes_->candidates(), [&](const Candidate& candidate) {
            return chosen.contains(candidate.node->id()) && nodes_->relies_on_estimate(candidate, time);
        }));
        if ((quota_decides_ || reclaims_) && quota_relies_on_estimate(time)) out_.set_estimated(true);
        return true;
    }

    bool quota_relies_on_estimate(int64_t start) const {
        const auto guessed = [&](ExpectedEnd end) { return end.estimated && end.time <= start; };
        return std::ranges::any_of(quota_.endings, guessed, &AllocEnding::end) ||
               std::any_of(queue_.reservations().begin(), queue_.reservations().end(), [&](const auto& one) {
                   return one.quota() == out_.quota() && guessed(expected_end(one));
               });
    }

    // Decides whether later work of the job's quota must leave the guarantee to it. Without that, such work
    // could starve the job. It applies only once the job waits for nothing but its own quota's allocations
    // and for backfilled ones, so that waiting for other quotas never suspends the guarantee. A covered
    // service is the exception, because the guarantee is for services first.
    bool holds_guarantee() const {
        if (!headroom_.has_guarantee()) return false;
        if (job_.type() == model::kJobTypeService && !claim_.empty()) return true;
        if (quota_.within_guarantee_at == kNeverEnds && !fits_beside_guarantees(state_, job_, lasting_use()))
            return false;
        const auto& previous = queue_.previous();
        const bool waits_only_for_turn = out_.start() <= now_ && !out_.estimated();
        if (previous.holds_guarantee() &&
            (out_.start() <= previous.start() || waits_only_for_turn || out_.overrides() > 0))
            return true;
        const auto ends_last = [&](const AllocEnding& one) { return one.end.time == out_.start(); };
        return std::ranges::any_of(quota_.endings, ends_last) &&
               !schedule_at(out_.start(), queue_.waiting_since()).plan.placements().empty();
    }

    // Returns what the job will use together with its quota's services and system jobs.
    QuotaUse lasting_use() const {
        QuotaUse use = reserved_use(out_);
        for (const auto& [end, record] : quota_.endings)
            if (end.time == kNeverEnds) use.add(QuotaUse(*record->alloc));
        return use;
    }

    void blame_services() {
        const bool in_quota = quota_.within_limits_at == kNeverEnds;
        out_.set_outcome(in_quota ? model::Forecast::QUOTA : model::Forecast::SERVICES);
        if (in_quota) out_.set_description(quota_.shortage);
    }

    // Classifies a job that does not fit even after all batch work has ended.
    void explain_failure() {
        if (!nodes_->candidates().empty()) {
            const auto on_empty_nodes = schedule_at(kNeverEnds);
            if (!on_empty_nodes.plan.placements().empty()) return blame_services();
            const auto& failures = on_empty_nodes.eval.failed_tg_allocs();
            if (failures.empty() || exceeds_quota(on_empty_nodes.eval) ||
                waits_for_quota_alone(on_empty_nodes.eval))
                return;
            // Neither the release of a CSI volume's claims nor the return of a host volume is simulated.
            for (const auto& [group, metric] : failures)
                if (metric.constraint_filtered().contains(std::string(kNoCsiVolumes)) ||
                    metric.dimension_exhausted().contains(std::string(kVolumeFault)))
                    return;
        }
        out_.set_outcome(model::Forecast::NEVER_FITS);
        if (const auto need = describe_oversize(state_, job_, *demand_.groups.front()); !need.empty())
            return out_.set_description(fmt::format("no ready node has the {} that it requests", need));
        if (const auto count = describe_invalid_count(state_, *demand_.groups.front()); !count.empty())
            return out_.set_description("it " + count);
        const std::string topology =
            model::gang_policy(job_, demand_.groups.front()->gang()).required_topology();
        out_.set_description(
            nodes_->candidates().empty() || demand_.allocations == 1
                ? "no ready, eligible node meets its requirements, even when empty"
                : fmt::format("the ready, eligible nodes cannot hold its gang of {}{}, even when empty",
                              demand_.allocations, topology.empty() ? "" : " with one value of " + topology));
    }

    const ScheduleInput& input_;
    const State& state_;
    const model::QueueContext& queue_;
    const model::Job& job_;
    const model::Evaluation& failed_;
    const int64_t now_;
    const Victims victims_{state_};
    const Guarantees guarantees_{state_, job_, queue_.covered_since()};
    const QuotaHeadroom headroom_{state_, job_};
    const ForecastDemand demand_;
    Claim claim_;  // of one of its steps, if the guarantee covers it now
    QuotaOutlook quota_;
    bool lacks_only_quota_ = false;       // now
    bool quota_decides_ = false;          // nodes would be free before the start
    bool reclaims_ = false;               // the start depends on preempting borrowers
    std::optional<ForecastNodes> nodes_;  // read only if the quota allows a start
    model::Forecast out_;
};

// Returns the repair or timeout that can change a job's hopeless outcome, or an empty string.
std::string awaited_change(const ScheduleInput& input, const model::Job& job, const model::Evaluation& failed,
                           model::Forecast::Outcome outcome) {
    if (auto repaired = repair_nodes(*input.state, job, input.now); !repaired.nodes.empty()) {
        const model::QueueContext alone;
        ScheduleInput then = input;
        then.state = std::make_shared<const State>(std::move(repaired.state));
        then.queue = &alone;
        const auto forecast = Forecaster(then, job, failed).run();
        const auto used = std::ranges::find_if(
            repaired.nodes, [&](const NodePtr& node) { return reserves_node(forecast, node->id()); });
        if (forecast.outcome() != outcome && forecast.outcome() != model::Forecast::NEVER_FITS)
            return describe_outage(used != repaired.nodes.end() ? **used : *repaired.nodes[0], job,
                                   input.now);
    }
    // The running members of a gang tie it to their nodes and their topology domain only for a while.
    const auto awaits_member = [&](const AllocPtr& record) {
        const auto& group = record->alloc->task_group();
        return holds_resources(*record) && !record->brief.server_terminal &&
               record->job->version() == job.version() && failed.failed_tg_allocs().contains(group) &&
               model::recovers_together(job, group);
    };
    return std::ranges::any_of(input.state->job_allocs(job.namespace_(), job.id()), awaits_member)
               ? "no node can replace its missing member, so the whole gang requeues after its "
                 "recovery_timeout"
               : "";
}

}  // namespace

model::Forecast quota_forecast(const model::Evaluation& failed) {
    model::Forecast out;
    if (!waits_for_quota_alone(failed)) return out;
    const auto& metric = std::min_element(failed.failed_tg_allocs().begin(), failed.failed_tg_allocs().end(),
                                          [](const auto& a, const auto& b) { return a.first < b.first; })
                             ->second;
    out.set_outcome(exceeds_quota_alone(metric) ? model::Forecast::NEVER_FITS : model::Forecast::QUOTA);
    out.set_description(metric.quota_exhausted(0));
    return out;
}

model::Forecast make_forecast(const ScheduleInput& input, const model::Job& job,
                              const model::Evaluation& failed) {
    auto forecast = Forecaster(input, job, failed).run();
    if (forecast.outcome() != model::Forecast::NEVER_FITS && forecast.outcome() != model::Forecast::SERVICES)
        return forecast;
    if (!describe_avoidance(failed).empty()) {  // the forecast does not simulate that a node opens again
        forecast.set_outcome(model::Forecast::UNKNOWN);
        forecast.clear_description();
    } else if (auto change = awaited_change(input, job, failed, forecast.outcome()); !change.empty()) {
        forecast.set_outcome(model::Forecast::NODES);
        forecast.set_description(std::move(change));
    }
    return forecast;
}

bool awaits_restore(const model::Evaluation& eval) {
    return std::ranges::any_of(eval.failed_tg_allocs(), [](const auto& group) {
        return std::ranges::count(group.second.shortages(), model::ShortageKind::Restore,
                                  model::shortage_kind) > 0;
    });
}

}  // namespace drover::server
