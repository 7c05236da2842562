// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/csi_calls.h"

#include "base/clock.h"
#include "model/csi.h"

namespace drover::server {
namespace {

// The longest that a node's poll for CSI calls blocks. It is shorter than the client's RPC timeout.
constexpr int64_t kCsiPollNs = 20 * kSecond;
constexpr int64_t kCsiReassignNs = 5 * kSecond;     // an unacknowledged call is reassigned after this time
constexpr int64_t kCsiAckTimeoutNs = 20 * kSecond;  // an unacknowledged call fails after this time
constexpr size_t kCsiCallsMax = 10'000;

Error csi_term_over() {
    return {Code::Cancelled, "this server is no longer the leader"};
}

// Converts a CSI plugin's gRPC status code. Codes such as Unavailable become Unknown, because they would make
// the caller retry on another server.
Code csi_code(int32_t plugin_code) {
    const auto code = static_cast<Code>(plugin_code);
    if (code == Code::InvalidArgument || code == Code::OutOfRange || code == Code::AlreadyExists)
        return Code::InvalidArgument;
    return code == Code::NotFound ? code : Code::Unknown;
}

}  // namespace

void CsiCalls::with_lock(const std::function<void(Callbacks&)>& change) {
    Callbacks callbacks;
    {
        const std::lock_guard lock(mutex_);
        change(callbacks);
    }
    for (const auto& callback : callbacks) callback();
}

void CsiCalls::end() {
    with_lock([this](Callbacks& callbacks) {
        ended_ = true;
        for (auto& [id, pending] : std::exchange(calls_, {}))
            callbacks.emplace_back([done = std::move(pending.done)] { done(csi_term_over()); });
        for (auto& [node, poll] : std::exchange(polls_, {}))
            callbacks.emplace_back([done = std::move(poll.done)] { done(csi_term_over()); });
    });
}

void CsiCalls::add(cluster::CSICall call, const std::string& node_id, Done done) {
    const auto id = replica_.runtime.new_uuid();
    call.set_id(id);
    with_lock([&](Callbacks& callbacks) {
        if (ended_ || calls_.size() >= kCsiCallsMax) {
            const auto why = ended_
                                 ? csi_term_over()
                                 : make_error(Code::ResourceExhausted,
                                              "{} CSI plugin calls are already in progress", calls_.size());
            callbacks.emplace_back([done, why] { done(why); });
            return;
        }
        calls_.emplace(id, Call{std::move(call), node_id, std::move(done)});
        schedule_timeout(id);
        assign_calls(callbacks);
    });
}

void CsiCalls::schedule_timeout(const std::string& id) {
    term_.after(kCsiReassignNs, [this, id] {
        with_lock([&](Callbacks& callbacks) {
            const auto found = calls_.find(id);
            if (found == calls_.end()) return;
            auto& pending = found->second;
            pending.age_ns += kCsiReassignNs;
            if (pending.age_ns <= (pending.taken ? model::kCsiCallNs : kCsiAckTimeoutNs)) {
                // Reassign an unacknowledged call, because the poll response that carried it may have been
                // lost.
                if (!pending.taken) pending.node.clear();
                schedule_timeout(id);
                return assign_calls(callbacks);
            }
            const auto why =
                make_error(Code::Unknown, "plugin {:?}: {}: {} within {} s", pending.call.plugin_id(),
                           pending.call.method(), pending.taken ? "no answer" : "no node accepted the call",
                           pending.age_ns / kSecond);
            callbacks.emplace_back([done = std::move(pending.done), why] { done(why); });
            calls_.erase(found);
        });
    });
}

void CsiCalls::assign_calls(Callbacks& callbacks) {
    const auto state = replica_.store.snapshot();
    std::map<std::string, cluster::CSICallsResponse> assigned;
    for (auto& entry : calls_) {
        auto& pending = entry.second;
        if (!pending.node.empty()) continue;
        const auto serves = [&](const auto& poll) {
            if (!pending.only_node.empty()) return poll.first == pending.only_node;
            const auto node = state->node(poll.first);
            if (!node) return false;
            const auto found = node->csi_controller_plugins().find(pending.call.plugin_id());
            return found != node->csi_controller_plugins().end() && found->second.healthy();
        };
        const auto poll = std::ranges::find_if(polls_, serves);
        if (poll == polls_.end()) continue;
        pending.node = poll->first;
        *assigned[pending.node].add_calls() = pending.call;
    }
    for (auto& [node, response] : assigned) end_poll(node, std::move(response), callbacks);
}

void CsiCalls::end_poll(const std::string& node_id, cluster::CSICallsResponse response,
                        Callbacks& callbacks) {
    auto poll = polls_.extract(node_id);
    if (!poll) return;
    term_.cancel(poll.mapped().timer);
    callbacks.emplace_back(
        [done = std::move(poll.mapped().done), response = std::move(response)] { done(response); });
}

void CsiCalls::poll(const cluster::CSICallsRequest& request, PollDone done) {
    const auto& node_id = request.node_id();
    with_lock([&](Callbacks& callbacks) {
        if (ended_) {
            callbacks.emplace_back([done] { done(csi_term_over()); });
            return;
        }
        end_poll(node_id, {}, callbacks);  // replaces the node's previous poll
        for (auto& [id, pending] : calls_) {
            const bool has = std::ranges::count(request.taken(), id) > 0;
            if (has && pending.node.empty()) pending.node = node_id;
            if (pending.node != node_id) continue;
            pending.taken = has;
            if (!has) pending.node.clear();  // the agent restarted or never received the call
        }
        const auto timer = term_.after(kCsiPollNs, [this, node_id] {
            with_lock([&](Callbacks& then) { end_poll(node_id, {}, then); });
        });
        polls_[node_id] = {std::move(done), timer};
        assign_calls(callbacks);
    });
}

void CsiCalls::complete(const cluster::CSIAnswerRequest& request) {
    with_lock([&](Callbacks& callbacks) {
        const auto found = calls_.find(request.call_id());
        if (found == calls_.end() || found->second.node != request.node_id()) return;
        Result<std::string> result = request.response();
        if (request.code() != 0) result = Error(csi_code(request.code()), request.error());
        callbacks.emplace_back([done = std::move(found->second.done), result] { done(result); });
        calls_.erase(found);
    });
}

}  // namespace drover::server
