// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/gpu_checks.h"

#include "proto/cluster/queue.pb.h"
#include "tests/sim/generated/availability.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

constexpr int64_t kDecisionMaxNs = kSecond / 10;  // from the start of an evaluation until its plan is applied
constexpr int64_t kCalmNs = 40 * kMillisecond;  // longer than a commit, shorter than a client's report delay
constexpr int64_t kAtOnceNs = 5 * kSecond;
constexpr int64_t kSettledNs = 10 * kSecond;
constexpr int64_t kRecoveryNs = 30 * kSecond;  // of a new leader
constexpr int kRoundsLostMax = 2;

bool may_preempt_by_priority(const State& state, const model::Job& job, const model::Job& victim) {
    const bool enabled =
        job.type() == model::kJobTypeSystem || state.config().preemption_config().batch_scheduler_enabled();
    return enabled && job.priority() >= victim.priority() + 10;
}

bool has_time_limit(const model::Job& job) {
    return job.task_groups(0).max_run_duration() > 0;
}

bool has_finished(const GpuView& view, const Unit& unit) {
    const auto record = view.state->alloc(unit.allocs[0]->brief.id);
    return record && record->brief.client_terminal;
}

// Returns true if an update stops allocations of the job. It can then reuse their GPUs.
bool gives_up_gpus(const GpuView& before, const GpuView& after, const model::Job& job) {
    return std::ranges::any_of(before.units, [&](const Unit& unit) {
        const auto record = after.state->alloc(unit.allocs[0]->brief.id);
        return unit.job().id() == job.id() && record && record->brief.server_terminal;
    });
}

int64_t count_blocked(const GpuView& view, const std::string& team) {
    return std::ranges::count_if(view.blocked,
                                 [&](const auto& one) { return one.second->namespace_() == team; });
}

// A replacement that was stopped while it waited for its predecessor uses quota until that has ended too.
bool has_unstarted_stops(const GpuView& view, const model::Job& job) {
    bool found = false;
    view.state->allocs.each([&](std::string_view, const AllocPtr& record) {
        found |= record->brief.ns == job.namespace_() && record->brief.server_terminal &&
                 record->brief.client_status == model::kAllocClientPending;
    });
    return found;
}

// What the queue report says about one job.
struct QueueEntry {
    QueueEntry(const cluster::QueueStatus& queue, const model::Job& job) {
        for (const auto& row : queue.jobs()) {
            if (row.job_id() != job.id()) {
                follows_reservation |= row.reserved_nodes() > 0;
                follows_own_team |= row.namespace_() == job.namespace_();
                continue;
            }
            listed = true;
            text = fmt::format("{} ({}: {})", job.id(), row.reason(), row.description());
            names_reservation = row.description().find("reserv") != std::string::npos;
            names_delay = row.description().find("since the restore") != std::string::npos;
            names_stops = row.description().contains("still stopping");
            // A covered service precedes its team's batch work, whatever its place.
            follows_own_team |=
                names_reservation && std::ranges::any_of(queue.jobs(), [&](const auto& other) {
                    return other.namespace_() == job.namespace_() && other.job_id() != job.id() &&
                           other.type() == model::kJobTypeService && other.covered();
                });
            return;
        }
        follows_reservation = follows_own_team = false;
        text = job.id();
    }

    bool listed = false, names_reservation = false, follows_reservation = false, follows_own_team = false;
    bool names_delay = false, names_stops = false;
    std::string text;
};

}  // namespace

// ---- the states

void GpuChecks::before_apply(size_t server) {
    if (!enabled_ || !cluster_.servers->leads(server)) return;
    record_state();
    applied_at_ = cluster_.world.unix_now();
}

void GpuChecks::record_state() {
    const auto state = cluster_.servers->state();
    if (state && std::exchange(recorded_index_, state->index) != state->index)
        unchecked_.emplace_back(state, applied_at_);
}

void GpuChecks::observe() {
    if (!enabled_) return;
    now_ = cluster_.world.unix_now();
    record_state();
    for (const auto& [state, time] : std::exchange(unchecked_, {})) {
        GpuView after(state, time);
        if (!history_.empty() && history_.back().state->restored != state->restored) {
            disturbed_at_ = now_;
            history_.clear();
        }
        if (!history_.empty()) check_change(after);
        std::erase_if(waits_, [&](const auto& one) { return !after.blocked.contains(one.first); });
        for (const auto& [id, job] : after.blocked) waits_.try_emplace(id, Wait{time, state->index});
        history_.push_back(std::move(after));
        while (history_.size() > 2 && history_[2].time < time - kSecond) history_.pop_front();
    }
    if (!cluster_.servers->state()) {
        disturbed_at_ = now_;
        history_.clear();
    }
    since_before_ = std::exchange(since_, {});
    if (!history_.empty() && now_ > disturbed_at_ + kRecoveryNs) check_waiting_jobs();
}

void GpuChecks::check_change(const GpuView& after) {
    const auto& before = history_.back();
    change_at_ = after.time;
    for (const auto& unit : after.units)  // a commit can take long
        if (unit.create_index > before.state->index) change_at_ = std::min(change_at_, unit.placed_at);
    for (const auto& unit : before.units)
        if (unit.allocs[0]->brief.client_status == model::kAllocClientRunning && has_finished(after, unit))
            forget_deferred_claims(before, unit.team());
    for (const auto& unit : before.units)
        if (const auto record = after.state->alloc(unit.allocs[0]->brief.id);
            record && record->alloc->desired_status() == model::kAllocDesiredEvict)
            check_eviction(after, unit, *record);
    for (const auto& unit : after.units) {
        const bool is_new = unit.create_index > before.state->index;
        if (is_new) check_cards(after, unit);
        if (!is_new || after.time < disturbed_at_ + kRecoveryNs) continue;
        if (!gives_up_gpus(before, after, unit.job())) check_people(unit);
        note_passed_over(after, unit);
    }
    for (const auto& [id, request] : after.waiters)
        if (waits_.contains(id)) check_overtaking(after, request);
}

// Returns true if the condition holds in every state on which the change can have been decided.
bool GpuChecks::held_throughout(const Condition& holds) const {
    for (auto view = history_.rbegin(); view != history_.rend(); ++view) {
        if (!holds(*view)) return false;
        if (view->time < change_at_ - kDecisionMaxNs) return true;
    }
    return false;
}

// Also returns true if the condition began while no evaluation can have been running.
bool GpuChecks::was_known(const Condition& holds) const {
    for (size_t at = history_.size() - 1; at > 0 && holds(history_[at]); --at) {
        const bool follows_calm =
            history_[at - 1].time < history_[at].time - kCalmNs && history_[at].time <= change_at_;
        if (follows_calm || history_[at].time < change_at_ - kDecisionMaxNs) return true;
    }
    return false;
}

// ---- placements

void GpuChecks::check_cards(const GpuView& after, const Unit& placed) {
    auto& ledger = cluster_.ledger;
    const auto& team = placed.team();
    const auto is_isolated = [&](const std::string& name) {
        return after.state->namespaces.get(name)->isolation() == "baseline";
    };
    for (const auto& other : after.units)
        if (other.team() != team && (is_isolated(team) || is_isolated(other.team())))
            ledger.check(
                "an isolated team shares no card",
                std::ranges::none_of(other.gpus, [&](const auto& gpu) { return placed.gpus.contains(gpu); }),
                placed.name() + " and " + other.name());
    if (is_isolated(team))
        ledger.check("an isolated team shares no card",
                     !placed.allocs[0]->alloc->allocated_resources().tasks().at("main").devices(0).enforced(),
                     placed.name() + " uses MPS");

    // Shares that leave an evacuated GPU may exceed the limit, and so may what a restore adopts.
    const auto in_team = [&](const Unit& unit) { return unit.team() == team; };
    const int64_t used = after.count_gpus(in_team), limit = after.quota(team).limit;
    const bool is_evacuating = std::ranges::any_of(after.units, [&](const Unit& unit) {
        return in_team(unit) && is_on_evacuated_gpu(*history_.back().state, *unit.allocs[0]);
    });
    if (limit != INT64_MAX && !is_evacuating && after.time > disturbed_at_ + kRecoveryNs)
        ledger.check("a team stays within its limit",
                     used <= std::max(limit, history_.back().count_gpus(in_team)), placed.name());
}

void GpuChecks::check_people(const Unit& placed) {
    const auto& job = placed.job();
    const auto request = gpu_request_of(placed.allocs[0]->job);
    if (!request || request->is_service() || !placed.allocs[0]->alloc->previous_allocation().empty()) return;
    const auto shape = [](const GpuRequest& of) {
        return std::tuple(of.job->type(), of.job->namespace_(), of.job->priority(), of.allocs, of.gpus,
                          of.device, of.is_share, of.memory_mb, of.job->task_groups(0).max_run_duration());
    };
    for (const auto& entry : history_.back().waiters) {
        const auto& rival = entry.second;
        if (shape(rival) != shape(*request) || rival.job->submitter() == job.submitter()) continue;
        const auto goes_first = [&](const GpuView& view) {
            const auto held_by = [&](const model::Job& of) {
                int64_t milligpus = 0;  // a share counts as its fraction
                for (const auto& unit : view.units)
                    if (unit.team() == of.namespace_() && unit.job().submitter() == of.submitter())
                        for (const auto& record : unit.allocs) milligpus += record->rate.milligpus;
                return milligpus;
            };
            return view.waiters.contains(entry.first) && view.fits_idle_gpus(rival) &&
                   view.is_within_limit(rival) &&
                   held_by(*rival.job) + 1000 * view.count_stopping_gpus(job.namespace_()) < held_by(job);
        };
        cluster_.ledger.check("the person with fewer GPUs goes first", !was_known(goes_first),
                              placed.name() + " overtakes " + entry.first);
    }
}

void GpuChecks::note_passed_over(const GpuView& after, const Unit& placed) {
    // System jobs are scheduled beside the queue. One can take the guarantee that covered this decision.
    const auto is_simultaneous_system_job = [&](const Unit& unit) {
        return unit.kind == Unit::Kind::System && unit.team() == placed.team() &&
               unit.placed_at > change_at_ - kDecisionMaxNs;
    };
    if (std::ranges::any_of(after.units, is_simultaneous_system_job)) return;
    for (const auto& entry : history_.back().waiters) {
        const auto can_claim = [&](const GpuView& view) {
            const auto found = view.waiters.find(entry.first);
            return found != view.waiters.end() && view.can_claim(found->second, view.time);
        };
        const bool is_own_team = entry.second.job->namespace_() == placed.team();
        if (!(is_own_team || after.is_uncovered(placed)) || !was_known(can_claim)) continue;
        auto& passed_over = passed_over_[std::string(placed.allocs[0]->brief.id)];
        passed_over.time = after.time;
        passed_over.jobs.insert(entry.first);
    }
}

// One waiting job of a team can hold the guarantee, so that another cannot claim it. The end of one of the
// team's allocations can change that, and the other job's claim is then new.
void GpuChecks::forget_deferred_claims(const GpuView& view, const std::string& team) {
    if (count_blocked(view, team) < 2) return;
    for (auto& [alloc, passed_over] : passed_over_)
        std::erase_if(passed_over.jobs, [&](const std::string& id) { return namespace_of(id) == team; });
}

// ---- evictions

void GpuChecks::check_eviction(const GpuView& after, const Unit& victim, const AllocRecord& evicted) {
    const auto by = after.state->alloc(evicted.alloc->preempted_by_allocation());
    if (!by) return;
    const auto& job = *by->job;
    if (job.namespace_() != victim.team() && job.type() != model::kJobTypeSystem) {
        const auto is_covered = [&](const GpuView& view) {
            const auto* unit = view.unit_of(evicted.brief.id);
            return unit && view.is_covered(*unit);
        };
        cluster_.ledger.check("no other team evicts covered work", !held_throughout(is_covered),
                              fmt::format("{} evicts {}", by->brief.name, victim.name()));
        // The victims were chosen on a state in which more of the team's work may have been running.
        int64_t just_ended = 0;
        held_throughout([&](const GpuView& view) {
            just_ended = std::max(
                just_ended, view.count_gpus_down_to(victim) - history_.back().count_gpus_down_to(victim));
            return true;
        });
        const auto was_needed = [&](const Unit& lost) {
            return lost.team() == victim.team() && !after.unit_of(lost.allocs[0]->brief.id) &&
                   after.count_gpus_down_to(victim) + just_ended + std::ssize(lost.gpus) >
                       after.quota(victim.team()).guarantee;
        };
        cluster_.ledger.check("only a team's last victim takes it below its guarantee",
                              std::ranges::any_of(history_.back().units, was_needed), victim.name());
    }
    // All victims of one allocation get the same reason, even those that it preempts by priority.
    if (evicted.brief.stop_reason != model::STOP_QUOTA_RECLAIMED ||
        may_preempt_by_priority(*after.state, job, victim.job()))
        return;
    const auto* claimant = after.unit_of(by->brief.id);
    const auto exceeds_guarantee = [&](const GpuView& view) {
        const int64_t used = after.count_gpus([&](const Unit& unit) {
            const bool is_ahead = unit.team() == claimant->team() && view.unit_of(unit.allocs[0]->brief.id) &&
                                  (claimant->is_batch() || !unit.is_batch());
            return is_ahead || &unit == claimant;
        });
        return used > after.quota(claimant->team()).guarantee;
    };
    cluster_.ledger.check("only covered work reclaims", claimant && !held_throughout(exceeds_guarantee),
                          fmt::format("{} evicts {}", by->brief.name, victim.name()));
    if (claimant) check_reclaim(after, victim, *claimant);
}

void GpuChecks::check_reclaim(const GpuView& after, const Unit& victim, const Unit& claimant) {
    auto& ledger = cluster_.ledger;
    const auto& job = claimant.job();
    const std::string victim_id(victim.allocs[0]->brief.id);
    const auto detail = claimant.name() + " evicts " + victim.name();
    ledger.check("a reclaim spares system jobs", victim.kind != Unit::Kind::System, detail);

    if (victim.team() == claimant.team()) {
        Gpus new_gpus;
        for (const auto& record : after.state->job_allocs(job.namespace_(), job.id()))
            if (record->brief.create_index > history_.back().state->index) new_gpus.merge(gpus_of(*record));
        const int64_t claimed = std::ssize(new_gpus);
        const auto stays_covered = [&](const GpuView& view) {
            const auto* unit = view.unit_of(victim_id);
            return unit && view.is_covered(*unit, claimed);
        };
        ledger.check("only a service displaces its team's borrowers",
                     claimant.kind == Unit::Kind::Service && victim.kind == Unit::Kind::Requeueable &&
                         victim.job().priority() <= job.priority() && !held_throughout(stays_covered),
                     detail);
    }
    if (const int64_t min_run_time = after.quota(victim.team()).min_run_time; min_run_time > 0) {
        const int64_t from = std::min(victim.allocs[0]->brief.create_time, earliest_wait_start(job));
        ledger.check("a borrower gets its minimum run time", after.time + kSecond >= from + min_run_time,
                     detail);
    }
    const auto passed_over = passed_over_.find(victim_id);
    ledger.check("nothing is placed that waiting work evicts",
                 passed_over == passed_over_.end() || !passed_over->second.jobs.contains(job.id()) ||
                     after.time > passed_over->second.time + kAtOnceNs,
                 detail);
    check_victim_order(after, victim, claimant);
}

// Checks that a request for one GPU takes another team's requeueable borrower if there is one.
void GpuChecks::check_victim_order(const GpuView& after, const Unit& victim, const Unit& claimant) {
    const auto request = gpu_request_of(claimant.allocs[0]->job);
    const bool is_first_choice = victim.kind == Unit::Kind::Requeueable && victim.team() != claimant.team();
    const bool avoids_nodes = claimant.allocs[0]->alloc->has_reschedule_tracker();
    if (is_first_choice || !request || request->total_gpus() != 1 || avoids_nodes) return;
    // The plan's other replicas can use up the team's limit, under which only its own work makes room.
    const int64_t used = after.count_gpus([&](const Unit& unit) { return unit.team() == claimant.team(); });
    if (victim.team() == claimant.team() && used + std::ssize(victim.gpus) > after.quota(victim.team()).limit)
        return;
    const auto is_spared = [&](const Unit& unit) {
        const auto* left = after.unit_of(unit.allocs[0]->brief.id);
        // The plan's other placements can have taken all that its team borrowed.
        return unit.kind == Unit::Kind::Requeueable && unit.team() != claimant.team() && left &&
               after.is_uncovered(*left);
    };
    const auto had_choice = [&](const GpuView& view) {
        return !view.fits_idle_gpus(*request) && view.can_claim(*request, view.time, is_spared);
    };
    cluster_.ledger.check("a reclaim takes requeueable borrowers first", !held_throughout(had_choice),
                          claimant.name() + " evicts " + victim.name());
}

// A wait begins when the job is blocked, or with its submission or the last change of its allocations.
int64_t GpuChecks::earliest_wait_start(const model::Job& job) const {
    int64_t start = job.submit_time();
    for (const auto& record : history_.back().state->job_allocs(job.namespace_(), job.id()))
        start =
            std::max(start, record->brief.terminal() ? record->brief.modify_time : record->brief.create_time);
    const auto wait = waits_.find(job.id());
    return wait == waits_.end() ? start : std::min(start, wait->second.blocked_since);
}

// ---- waiting jobs

// A job loses a round when work from behind it in the queue, all placed since the last round, is enough to
// keep it from starting. A reservation prevents that.
void GpuChecks::check_overtaking(const GpuView& after, const GpuRequest& request) {
    const auto& job = *request.job;
    const auto& team = job.namespace_();
    auto& wait = waits_.at(job.id());
    int64_t left = after.count_usable_gpus() - after.count_gpus([&](const Unit& unit) {
        return unit.team() == team && !unit.is_batch();
    });
    after.state->quotas.each([&](std::string_view, const auto& quota) {
        if (quota->name() != team) left -= after.quota(quota->name()).guarantee;
    });
    const bool has_progressed = std::ranges::any_of(after.units, [&](const Unit& unit) {
        return unit.job().id() == job.id() && unit.create_index > wait.round_index;
    });
    const bool has_known_size = !request.is_share || request.allocs == 1;  // shares can fit on fewer GPUs
    const bool must_reserve = has_known_size && request.total_gpus() <= left &&
                              count_blocked(after, team) <= 2 && after.is_within_limit(request) &&
                              after.time > disturbed_at_ + kRecoveryNs &&
                              after.fits_without(request, &Unit::is_batch);
    if (!must_reserve || has_progressed) {
        wait.round_index = after.state->index;
        wait.rounds_lost = 0;
        return;
    }
    // A job holds its own team's guarantee only once it waits for no other team.
    const auto may_be_ahead = [&](const auto& one) {
        const auto& other = *one.second;
        // A service ignores batch reservations, and the replacement of a replica precedes new services too.
        const bool goes_first =
            other.type() == model::kJobTypeService &&
            (!request.is_service() || !after.state->job_allocs(other.namespace_(), other.id()).empty());
        return other.namespace_() != team && (other.priority() >= job.priority() || goes_first);
    };
    // Only a covered job can reclaim a GPU from a borrower. Others wait for that borrower's team.
    const auto is_own_or_borrows = [&](const Unit& unit) {
        const bool is_earlier = unit.create_index < job.job_modify_index();
        return unit.is_batch() &&
               (unit.team() == team || (!after.is_covered(unit) && (!is_earlier || after.covers(request))));
    };
    const bool is_covered_service = request.is_service() && after.covers(request);
    const bool awaits_other_team = !is_covered_service && (std::ranges::any_of(after.blocked, may_be_ahead) ||
                                                           !after.fits_without(request, is_own_or_borrows));
    const auto overtakes = [&](const Unit& unit) {
        const auto& other = unit.job();
        const bool is_later = unit.team() == team && other.submitter() == job.submitter() &&
                              other.job_modify_index() > job.job_modify_index();
        const bool is_behind = other.priority() < job.priority() ||
                               (other.priority() == job.priority() && (is_later || is_covered_service));
        return unit.create_index > wait.round_index && is_behind && other.type() == model::kJobTypeBatch &&
               !has_time_limit(other) &&
               ((unit.team() == team && !awaits_other_team) || after.is_uncovered(unit));
    };
    if (after.fits_without(request, [&](const Unit& unit) { return unit.is_batch() && !overtakes(unit); }))
        return;
    wait.round_index = after.state->index;
    cluster_.ledger.check("overtaking is bounded", ++wait.rounds_lost <= kRoundsLostMax, job.id());
}

// Returns true each time that the condition has held for long enough for the cluster to settle.
bool GpuChecks::has_lasted(const std::string& what, bool holds) {
    if (!holds) return false;
    const auto before = since_before_.find(what);
    const int64_t since = before == since_before_.end() ? now_ : before->second;
    const bool lasted = now_ >= since + kSettledNs;
    since_[what] = lasted ? now_ : since;
    return lasted;
}

void GpuChecks::check_waiting_jobs() {
    auto& ledger = cluster_.ledger;
    const auto& view = history_.back();
    for (const auto& [id, job] : view.blocked) {
        const auto found = view.waiters.find(id);
        const auto* request = found == view.waiters.end() ? nullptr : &found->second;
        const auto step =
            fmt::format("{} with {} allocations", id, view.state->job_allocs(job->namespace_(), id).size());
        const bool is_service = has_lasted("listed " + id, job->type() == model::kJobTypeService);
        const bool fits = has_lasted(
            "fits " + step, request && view.is_within_limit(*request) && view.fits_idle_gpus(*request));
        const bool can_claim = has_lasted("claims " + step, request && view.can_claim(*request, now_));
        if (!is_service && !fits && !can_claim) continue;

        cluster::QueueRequest query;
        complete_request(query);
        query.mutable_query()->set_namespace_("*");
        const auto response = cluster_.servers->call_sync<cluster::QueueResponse>("Queue.List", query);
        if (!response || cluster_.state()->index != view.state->index) return;  // the call takes time
        const QueueEntry entry(response->queue(), *job);
        // A job of its own team can have the first claim on the guarantee, or reserve the quota.
        const bool is_delayed = entry.names_delay || (entry.names_stops && has_unstarted_stops(view, *job));
        if (can_claim)
            ledger.check("a guarantee can be claimed", entry.follows_own_team || is_delayed, entry.text);
        if (fits)
            ledger.check("no GPU idles while work fits",
                         entry.follows_reservation || entry.names_reservation || is_delayed, entry.text);
        if (is_service) ledger.check("a waiting GPU service is listed", entry.listed, id);
    }
}

}  // namespace drover::server::sim::generated
