// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/drain_starter.h"

#include "base/clock.h"
#include "base/log.h"
#include "server-lite/serving/drains.h"

namespace drover::server {
namespace {

// Timers are monotonic, so a long one would miss a step of the clock or a suspend.
constexpr int64_t kStartTimerMaxNs = kMinute;
// A drain begins at most this late, unless its announced end is later.
constexpr int64_t kStartLatenessMaxNs = kHour;

// Returns the command that begins the node's announced drain. After a long outage, or the restore of an old
// snapshot, the maintenance is over, and the command drops the announcement instead.
cmd::Command announced_drain_command(const model::Node& node, int64_t now) {
    const auto& announced = node.maintenance();
    cmd::Command command;
    auto& drain = *command.mutable_node_drain();
    drain.set_node_id(node.id());
    drain.set_node_modify_index(node.modify_index());  // the operator may be cancelling it
    auto& event = *drain.mutable_event();
    event.set_subsystem("Drain");
    event.set_timestamp(now);
    auto& remaining = *drain.mutable_maintenance();
    if (now > std::max(announced.end_at(), announced.start_at() + kStartLatenessMaxNs)) {
        event.set_message("Announced node drain dropped, because its time has passed");
        return command;
    }
    event.set_message("Announced node drain started");
    *drain.mutable_strategy() = drain_strategy(announced.drain_spec(), node, now);
    *drain.mutable_meta() = announced.meta();
    if (announced.end_at() != 0) {
        remaining.set_start_at(announced.start_at());
        remaining.set_end_at(announced.end_at());
    }
    return command;
}

}  // namespace

void DrainStarter::begin(const State& state) {
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (node->maintenance().has_drain_spec()) term_.post([this, id = node->id()] { look(id); });
    });
}

void DrainStarter::changed(const Effects& effects) {
    for (const auto& id : effects.nodes)
        if (const auto node = effects.state->node(id); node && node->maintenance().has_drain_spec())
            term_.post([this, id] { look(id); });
}

void DrainStarter::look(const std::string& node_id) {
    const std::lock_guard lock(mutex_);
    if (const auto timer = timers_.extract(node_id)) term_.cancel(timer.mapped());
    const auto node = replica_.store.snapshot()->node(node_id);
    if (!node || !node->maintenance().has_drain_spec()) return;
    const int64_t now = replica_.runtime.unix_now(), left = node->maintenance().start_at() - now;
    if (left > 0) return look_after(node_id, std::min(left, kStartTimerMaxNs));
    look_after(node_id, kSecond);  // in case the command is refused
    term_.propose(announced_drain_command(*node, now), [node_id](const Result<uint64_t>& index) {
        if (!index && index.error().code() != Code::Cancelled && index.error().code() != Code::Aborted)
            log::error("server.drain", "failed to start an announced drain, trying again",
                       {{"node_id", node_id}, {"error", index.error().message()}});
    });
}

void DrainStarter::look_after(const std::string& node_id, int64_t delay) {
    timers_[node_id] = term_.after(delay, [this, node_id] { look(node_id); });
}

}  // namespace drover::server
