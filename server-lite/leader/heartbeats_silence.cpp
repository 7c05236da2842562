// SPDX-License-Identifier: Apache-2.0
// The part of Heartbeats that deals with nodes while they have more than the ordinary time for a heartbeat.
#include "base/log.h"
#include "model/heartbeat_timing.h"
#include "model/node_instance.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "server-lite/leader/heartbeats.h"
#include "server-lite/state/silent_services.h"

namespace drover::server {
namespace {

// A longer outage may have affected the nodes too, and machines take different times to boot.
constexpr int64_t kShortOutageNs = kMinute;
constexpr size_t kMarkedBytesPerEntry = 1u << 20;
constexpr const char* kAgentRestartEvent = "Agent is restarting";

// Returns true if the agent has announced a restart, and has not registered since.
bool agent_is_restarting(const model::Node& node) {
    const auto last = node.events().rbegin();
    return last != node.events().rend() && last->message() == kAgentRestartEvent &&
           last->create_index() == node.modify_index();
}

// Returns true if the node's agent should be looking for the leader. A node without an instance ID may not
// have moved from Nomad yet.
bool should_report_promptly(const model::Node& node) {
    return node.status() == model::kNodeStatusReady &&
           node.attributes().contains(model::kNodeInstanceAttribute) && !agent_is_restarting(node);
}

}  // namespace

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
    status.mutable_event()->set_message(kAgentRestartEvent);
    status.mutable_event()->set_subsystem("Cluster");
    status.mutable_event()->set_timestamp(replica_.runtime.unix_now());
    term_.propose_quietly(std::move(command), "record the restart of an agent");
}

void Heartbeats::note_last_answer(int64_t age_ns) {
    if (age_ns <= 0) return;
    const int64_t before_election = age_ns - (replica_.runtime.mono_now() - elected_at_);
    if (before_election <= 0 || before_election > kShortOutageNs) return;
    const std::lock_guard lock(mutex_);
    outage_was_short_ = true;
}

void Heartbeats::schedule_review() {
    if (!std::exchange(review_scheduled_, true)) term_.after(kSecond, [this] { review(); });
}

void Heartbeats::shorten_election_wait(const State& state, int64_t search_ns) {
    if (!may_shorten_ || !outage_was_short_) return;
    const auto has_reported = [](const auto& entry) { return entry.second.cause == Cause::Heartbeat; };
    if (2 * std::ranges::count_if(timers_, has_reported) <= std::ssize(timers_)) return;
    may_shorten_ = false;
    // The silent nodes may have had no way to this leader before the others found one.
    const int64_t now = replica_.runtime.mono_now();
    const int64_t deadline = search_ns + std::max(now, elected_at_ + replica_.config.heartbeat_grace());
    if (deadline >= elected_at_ + replica_.config.failover_heartbeat_ttl()) return;
    for (auto& [id, timer] : timers_) {
        const auto node = state.node(id);
        if (timer.cause != Cause::Election || !node || !should_report_promptly(*node)) continue;
        term_.cancel(timer.id);
        timer.id = term_.after(deadline - now, [this, node_id = id, generation = timer.generation] {
            expired(node_id, generation);
        });
    }
}

// A node's silence says something about the node only if others have reached this leader meanwhile.
bool Heartbeats::is_probably_dead(const Timer& timer, int64_t search_ns) const {
    const int64_t now = replica_.runtime.mono_now();
    if (timer.awake != awake_.since() || now - reachable_since_ < search_ns) return false;
    if (timer.cause == Cause::Heartbeat)
        return is_overdue(timer, now) && last_heartbeat_ > timer.started + 2 * base_ttl();
    return now - timer.started >= search_ns && last_heartbeat_ > timer.started;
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
            if (!timer.services_marked && !state->on_hold() && is_probably_dead(timer, search_ns)) {
                timer.services_marked = true;
                silent.push_back(id);
            }
            if (!timer.services_marked || (may_shorten_ && timer.cause == Cause::Election)) schedule_review();
        }
    }
    std::ranges::sort(silent);  // so that a simulation repeats exactly
    for (const auto& id : silent) mark_services(*state, id);
}

void Heartbeats::mark_services(const State& state, const std::string& node_id) {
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
