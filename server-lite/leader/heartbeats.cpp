// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/heartbeats.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/heartbeat_timing.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/leader/health_monitor.h"
#include "server-lite/leader/restart_event.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/serving/silent_services.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

// Returns true if the allocation's job has a pending, undelayed evaluation from log index `index` or later.
bool awaits_evaluation(const State& state, const model::Allocation& alloc, uint64_t index) {
    for (const auto& eval : state.job_evals(alloc.namespace_(), alloc.job_id())) {
        const bool is_due = eval->status() == model::kEvalStatusPending && eval->modify_index() >= index &&
                            eval->wait_until() == 0 && eval->wait() == 0;
        // After a restore, the scheduler leaves a job as it is until the missing nodes have reported.
        const bool is_deferred =
            eval->status() == model::kEvalStatusBlocked && eval->snapshot_index() >= index;
        if (is_due || is_deferred) return true;
    }
    return false;
}

}  // namespace

Heartbeats::Heartbeats(Term& term, SuspendDetector& awake, const HealthMonitor& health, bool elected)
    : Duty(term),
      awake_(awake),
      health_(health),
      silence_({.elected_at = replica_.runtime.mono_now(),
                .grace_ns = replica_.config.heartbeat_grace(),
                .failover_ttl_ns = replica_.config.failover_heartbeat_ttl(),
                .may_shorten = elected && !replica_.options.failover_ttl_configured &&
                               !replica_.store.snapshot()->on_hold() &&
                               !waits_for_nodes(*replica_.store.snapshot())}) {}

void Heartbeats::begin(const State& state) {
    {
        const std::lock_guard lock(mutex_);
        first_generation_ = generations_ + 1;
    }
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (node->status() != model::kNodeStatusDown)
            start(node->id(), replica_.config.failover_heartbeat_ttl(), Cause::Election);
    });
    term_.post([this] {
        replica_.store.snapshot()->usage.each(
            [&](std::string_view id, const UsagePtr&) { evaluate_lost_allocs(std::string(id)); });
    });
}

void Heartbeats::changed(const Effects& effects) {
    for (const auto& id : effects.nodes) {
        const auto node = effects.state->node(id);
        if (!is_cut_off(node.get())) continue;
        if (!node || node->status() == model::kNodeStatusDown) clear(id);
        term_.post([this, id] { evaluate_lost_allocs(id); });
    }
}

int64_t Heartbeats::base_ttl() const {
    return std::max(replica_.config.min_heartbeat_ttl(),
                    static_cast<int64_t>(static_cast<double>(timers_.size()) /
                                         replica_.config.max_heartbeats_per_second() * 1e9));
}

Heartbeats::Contact Heartbeats::contact(const std::string& node_id) const {
    const std::lock_guard lock(mutex_);
    const auto found = timers_.find(node_id);
    if (found == timers_.end() || found->second.awake != awake_.since()) return {};
    const int64_t age = replica_.runtime.mono_now() - found->second.started;
    return {.age_ns = found->second.cause == Cause::Heartbeat ? std::optional(age) : std::nullopt,
            .overdue = is_overdue(found->second, replica_.runtime.mono_now())};
}

bool Heartbeats::is_overdue(const Timer& timer, int64_t now) const {
    return now - timer.started > 2 * base_ttl() + replica_.config.heartbeat_grace();
}

std::vector<std::string> Heartbeats::silent_nodes() {
    constexpr size_t kSilentMax = 100;
    const std::lock_guard lock(mutex_);
    const int64_t now = replica_.runtime.mono_now();
    if (now < silent_until_) return silent_;
    silent_until_ = now + kSecond;
    silent_.clear();
    for (const auto& [id, timer] : timers_)
        if (silent_.size() < kSilentMax && is_overdue(timer, now)) silent_.push_back(id);
    return silent_;
}

int64_t Heartbeats::reset(const std::string& node_id) {
    int64_t ttl;
    {
        std::lock_guard lock(mutex_);
        ttl = base_ttl();
    }
    ttl += static_cast<int64_t>(replica_.runtime.random() % static_cast<uint64_t>(std::max<int64_t>(1, ttl)));
    start(node_id, ttl + replica_.config.heartbeat_grace(), Cause::Heartbeat);
    return ttl;
}

void Heartbeats::start(const std::string& node_id, int64_t ttl_ns, Cause cause) {
    std::lock_guard lock(mutex_);
    auto& timer = timers_[node_id];
    if (timer.id != 0) term_.cancel(timer.id);
    timer.generation = ++generations_;
    timer.started = replica_.runtime.mono_now();
    timer.cause = cause;
    timer.services_marked = false;
    timer.restarts = 0;
    timer.due = timer.started + ttl_ns - replica_.config.heartbeat_grace();
    if (cause == Cause::Heartbeat)
        silence_.note_heartbeat(timer.started, 2 * base_ttl());
    else
        schedule_review();
    timer.awake = awake_.since();
    timer.id =
        term_.after(ttl_ns, [this, node_id, generation = timer.generation] { expired(node_id, generation); });
}

void Heartbeats::await_restart(const model::Node& node) {
    {
        // Only once after a heartbeat or an election, so that an agent that keeps crashing cannot hold its
        // node.
        const std::lock_guard lock(mutex_);
        const auto found = timers_.find(node.id());
        if (found == timers_.end() || found->second.cause == Cause::Other) return;
    }
    log::info("server.heartbeat", "waiting for an agent that is restarting", {{"node_id", node.id()}});
    start(node.id(), replica_.config.failover_heartbeat_ttl() + replica_.config.heartbeat_grace());
    // The event only keeps the next leader from shortening the wait.
    if (!should_report_promptly(node) || replica_.store.snapshot()->on_hold()) return;
    cmd::Command command;
    auto& status = *command.mutable_node_status();
    status.set_node_id(node.id());
    status.set_status(node.status());
    *status.mutable_event() = agent_restart_event(replica_.runtime.unix_now());
    term_.propose_quietly(std::move(command), "record the restart of an agent");
}

void Heartbeats::note_last_answer(int64_t age_ns) {
    if (age_ns <= 0) return;
    const int64_t answered_at = replica_.runtime.mono_now() - age_ns;
    const std::lock_guard lock(mutex_);
    silence_.note_last_answer(answered_at);
}

void Heartbeats::record(const std::string& node_id, const model::NodeReport& report) {
    constexpr size_t kReportBytesMax = 65'536;
    constexpr int kGpusMax = 1024, kCertificatesMax = 8;
    if (report.ByteSizeLong() > kReportBytesMax || report.gpus_size() > kGpusMax ||
        report.certificates_size() > kCertificatesMax)
        return;
    auto received = std::make_shared<const Received>(Received{report, replica_.runtime.unix_now()});
    const std::lock_guard lock(mutex_);
    reports_[node_id] = std::move(received);
}

Heartbeats::Reports Heartbeats::reports() const {
    const std::lock_guard lock(mutex_);
    return reports_;
}

void Heartbeats::clear(const std::string& node_id) {
    std::lock_guard lock(mutex_);
    reports_.erase(node_id);
    auto found = timers_.find(node_id);
    if (found == timers_.end()) return;
    term_.cancel(found->second.id);
    timers_.erase(found);
}

size_t Heartbeats::active() const {
    std::lock_guard lock(mutex_);
    return timers_.size();
}

int64_t Heartbeats::extension(Timer& timer) const {
    constexpr int kRestartsMax = 12;  // so that a clock that keeps stepping cannot hide a dead node
    const int64_t now = replica_.runtime.mono_now(), failover = replica_.config.failover_heartbeat_ttl();
    if (const int64_t awake = awake_.since();
        std::exchange(timer.awake, awake) != awake && ++timer.restarts <= kRestartsMax) {
        timer.started = now;
        timer.cause = Cause::Other;
        return failover;
    }
    if (const auto faulty = health_.last_faulty();
        faulty && *faulty >= timer.started && *faulty + failover > now)
        return *faulty + failover - now;
    // Another node's heartbeat shows that this leader was reachable.
    const int64_t last_heartbeat = silence_.last_heartbeat();
    if (timer.cause != Cause::Heartbeat || timers_.size() < 2 || last_heartbeat >= timer.due) return 0;
    const int64_t all_overdue = last_heartbeat + 2 * base_ttl() + replica_.config.heartbeat_grace();
    if (now < all_overdue) return std::min(kSecond, all_overdue - now);
    timer.due = 0;  // extend only once, since all nodes may really have failed
    return failover;
}

void Heartbeats::expired(const std::string& node_id, uint64_t generation) {
    {
        std::lock_guard lock(mutex_);
        auto found = timers_.find(node_id);
        // Ignore this expiry if the timer was removed, or restarted by a heartbeat, just after it fired.
        if (found == timers_.end() || found->second.generation != generation) return;
        if (generation < first_generation_) return;
        const bool extensible = found->second.due != 0;
        if (const int64_t more = extension(found->second); more > 0) {
            if (extensible && found->second.due == 0)
                log::warn("server.heartbeat",
                          "no node is sending heartbeats, so this server may be cut off; waiting longer "
                          "before marking the node down",
                          {{"node_id", node_id}, {"wait", format_duration(more)}});
            found->second.id =
                term_.after(more, [this, node_id, generation] { expired(node_id, generation); });
            return schedule_review();
        }
        timers_.erase(found);
    }
    mark_down(node_id);
}

void Heartbeats::mark_down(const std::string& node_id) {
    const auto state = replica_.store.snapshot();
    const auto node = state->node(node_id);
    if (!node || node->status() == model::kNodeStatusDown) return;
    if (node->restore().awaited()) return start(node_id, replica_.config.failover_heartbeat_ttl());
    // While a job on the node still allows time for it to reconnect, mark the node disconnected instead of
    // down, and check again later.
    const bool waited_for = awaits_reconnect(*state, *node, replica_.runtime.unix_now()) ||
                            (node->status() == model::kNodeStatusDisconnected && !term_.clock_is_settled());
    if (waited_for) start(node_id, replica_.config.min_heartbeat_ttl());
    if (waited_for && node->status() == model::kNodeStatusDisconnected) return;
    log::warn("server.heartbeat", "node TTL expired", {{"node_id", node_id}});
    cmd::Command command;
    auto& status = *command.mutable_node_status();
    status.set_node_id(node_id);
    status.set_status(std::string(waited_for ? model::kNodeStatusDisconnected : model::kNodeStatusDown));
    status.set_missed_heartbeat(true);
    status.mutable_event()->set_message("Node heartbeat missed");
    status.mutable_event()->set_subsystem("Cluster");
    status.mutable_event()->set_timestamp(replica_.runtime.unix_now());
    auto down = *node;
    down.set_status(status.status());
    for (auto& eval : node_evals(replica_.runtime, *state, down, model::kTriggerNodeUpdate))
        *status.add_evals() = std::move(eval);
    term_.propose(std::move(command), [this, node_id](const Result<uint64_t>& index) {
        if (index || index.error().code() == Code::Cancelled || index.error().code() == Code::NotFound)
            return;
        log::error("server.heartbeat", "failed to mark node down, trying again",
                   {{"node_id", node_id}, {"error", index.error().message()}});
        start(node_id, kSecond);
    });
}

void Heartbeats::evaluate_lost_allocs(const std::string& node_id) {
    const auto state = replica_.store.snapshot();
    const auto node = state->node(node_id);
    if (!is_cut_off(node.get())) return;
    std::set<JobId> seen;
    cmd::Command command;
    auto& evals = *command.mutable_eval_upsert();
    for (const auto& record : state->node_allocs(node_id)) {
        const auto& alloc = *record->alloc;
        const uint64_t known_since =
            std::max(alloc.create_index(), node ? node->modify_index() : state->table(TableId::Nodes));
        if (node && is_unknown(alloc)) continue;  // the scheduler has already handled the disconnect
        if (model::terminal(alloc) || awaits_evaluation(*state, alloc, known_since) ||
            !seen.insert({alloc.namespace_(), alloc.job_id()}).second)
            continue;
        const auto job = state->job(alloc.namespace_(), alloc.job_id());
        auto& eval = *evals.add_evals();
        eval = new_eval(replica_.runtime, job ? *job : *record->job, model::kTriggerNodeUpdate);
        eval.set_node_id(node_id);
        if (node) eval.set_node_modify_index(node->modify_index());
    }
    if (evals.evals().empty()) return;
    term_.propose_with_retry(std::move(command), "create evaluations for a lost node",
                             [this, node_id] { evaluate_lost_allocs(node_id); });
}

void Heartbeats::schedule_review() {
    if (!std::exchange(review_scheduled_, true)) term_.after(kSecond, [this] { review(); });
}

void Heartbeats::review() {
    const auto state = replica_.store.snapshot();
    const size_t servers = replica_.server_addresses().size();
    std::vector<std::string> silent;
    {
        const std::lock_guard lock(mutex_);
        review_scheduled_ = false;
        const int64_t now = replica_.runtime.mono_now();
        const int64_t search_ns = model::time_to_find_leader(2 * base_ttl(), servers);
        shorten_election_wait(*state, search_ns);
        for (auto& [id, timer] : timers_) {
            if (timer.cause == Cause::Heartbeat && now < timer.due) continue;
            // A server that was suspended could not have received the heartbeat.
            const bool may_mark =
                !timer.services_marked && !state->on_hold() && timer.awake == awake_.since();
            const SilencePolicy::Silence silence{timer.started, timer.cause == Cause::Heartbeat};
            if (may_mark && silence_.is_probably_dead(silence, now, 2 * base_ttl(), search_ns)) {
                timer.services_marked = true;
                silent.push_back(id);
            }
            const bool wait_is_undecided =
                timer.cause == Cause::Election && silence_.may_shorten_election_wait();
            if (!timer.services_marked || wait_is_undecided) schedule_review();
        }
    }
    std::ranges::sort(silent);  // so that a simulation repeats exactly
    for (const auto& id : silent) mark_services(*state, id);
}

void Heartbeats::shorten_election_wait(const State& state, int64_t search_ns) {
    if (!silence_.may_shorten_election_wait()) return;
    const auto has_reported = [](const auto& entry) { return entry.second.cause == Cause::Heartbeat; };
    const auto reported = static_cast<size_t>(std::ranges::count_if(timers_, has_reported));
    const int64_t now = replica_.runtime.mono_now();
    const auto deadline = silence_.shorten_election_wait(now, search_ns, reported, timers_.size());
    if (!deadline) return;
    for (auto& [id, timer] : timers_) {
        const auto node = state.node(id);
        if (timer.cause != Cause::Election || !node || !should_report_promptly(*node)) continue;
        term_.cancel(timer.id);
        timer.id = term_.after(*deadline - now, [this, node_id = id, generation = timer.generation] {
            expired(node_id, generation);
        });
    }
}

void Heartbeats::mark_services(const State& state, const std::string& node_id) {
    constexpr size_t kMarkedBytesPerEntry = 1u << 20;
    // After a restore, callers keep the instances that they last saw on a missing node.
    if (const auto node = state.node(node_id); !node || node->restore().awaited()) return;
    cmd::Command command;
    size_t bytes = 0;
    const auto flush = [&] {
        if (std::exchange(bytes, 0) == 0) return;
        command.mutable_service_update()->set_node_id(node_id);
        term_.propose_with_retry(std::exchange(command, {}), "mark a silent node's services",
                                 [this, node_id] {
                                     const std::lock_guard lock(mutex_);
                                     if (const auto found = timers_.find(node_id); found != timers_.end())
                                         found->second.services_marked = false;
                                     schedule_review();
                                 });
    };
    for (const auto& instance : state.services.in(ServiceRegistrations::ByNode, node_id)) {
        if (instance->meta().contains(kNodeSilentMeta)) continue;
        auto& marked = *command.mutable_service_update()->add_services() = *instance;
        (*marked.mutable_meta())[kNodeSilentMeta] = "true";
        bytes += marked.ByteSizeLong();
        if (bytes >= kMarkedBytesPerEntry) flush();
    }
    flush();
}

}  // namespace drover::server
