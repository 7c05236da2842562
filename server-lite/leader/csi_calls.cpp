// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/csi_calls.h"

#include "base/clock.h"
#include "model/csi.h"
#include "server-lite/leader/term.h"

namespace drover::server {
namespace {

constexpr int64_t kCsiPollNs = 20 * kSecond;     // shorter than a client's RPC timeout
constexpr int64_t kCsiLookNs = 5 * kSecond;      // an unacknowledged call is reassigned after this time
constexpr int64_t kCsiUntakenNs = 20 * kSecond;  // an unacknowledged call fails after this time
constexpr size_t kCsiCallsMax = 10'000;

Error csi_term_over() {
    return {Code::Cancelled, "this server does not lead any more"};
}

// Maps a plugin's status code. Codes that make callers retry on another server must not be passed through.
Code csi_code(int32_t of_plugin) {
    const auto code = static_cast<Code>(of_plugin);
    if (code == Code::InvalidArgument || code == Code::OutOfRange || code == Code::AlreadyExists)
        return Code::InvalidArgument;
    return code == Code::NotFound ? code : Code::Unknown;
}

}  // namespace

void CsiCalls::with_lock(const std::function<void(Later&)>& change) {
    Later later;
    {
        const std::lock_guard lock(mutex_);
        change(later);
    }
    for (const auto& tell : later) tell();
}

void CsiCalls::end() {
    with_lock([this](Later& later) {
        over_ = true;
        for (auto& [id, open] : std::exchange(calls_, {}))
            later.emplace_back([done = std::move(open.done)] { done(csi_term_over()); });
        for (auto& [node, poll] : std::exchange(polls_, {}))
            later.emplace_back([done = std::move(poll.done)] { done(csi_term_over()); });
    });
}

void CsiCalls::add(cluster::CSICall call, const std::string& node_id, Done done) {
    const auto id = term_.core.runtime.new_uuid();
    call.set_id(id);
    with_lock([&](Later& later) {
        if (over_ || calls_.size() >= kCsiCallsMax) {
            const auto why = over_ ? csi_term_over()
                                   : make_error(Code::ResourceExhausted,
                                                "{} calls of storage plugins are under way", calls_.size());
            later.emplace_back([done, why] { done(why); });
            return;
        }
        calls_.emplace(id, Open{std::move(call), node_id, std::move(done)});
        look_later(id);
        hand_out(later);
    });
}

void CsiCalls::look_later(const std::string& id) {
    term_.after(kCsiLookNs, [this, id] {
        with_lock([&](Later& later) {
            const auto found = calls_.find(id);
            if (found == calls_.end()) return;
            auto& open = found->second;
            open.age_ns += kCsiLookNs;
            if (open.age_ns <= (open.taken ? model::kCsiCallNs : kCsiUntakenNs)) {
                if (!open.taken) open.node.clear();  // the poll response may have been lost
                look_later(id);
                return hand_out(later);
            }
            const auto why = make_error(
                Code::Unknown, "plugin {:?}: {}: {} within {} s", open.call.plugin_id(), open.call.method(),
                open.taken ? "no answer" : "no node has taken the call", open.age_ns / kSecond);
            later.emplace_back([done = std::move(open.done), why] { done(why); });
            calls_.erase(found);
        });
    });
}

void CsiCalls::hand_out(Later& later) {
    const auto state = term_.core.store.snapshot();
    std::map<std::string, cluster::CSICallsResponse> handed;
    for (auto& entry : calls_) {
        auto& open = entry.second;
        if (!open.node.empty()) continue;
        const auto serves = [&](const auto& poll) {
            if (!open.only_node.empty()) return poll.first == open.only_node;
            const auto node = state->node(poll.first);
            if (!node) return false;
            const auto found = node->csi_controller_plugins().find(open.call.plugin_id());
            return found != node->csi_controller_plugins().end() && found->second.healthy();
        };
        const auto poll = std::ranges::find_if(polls_, serves);
        if (poll == polls_.end()) continue;
        open.node = poll->first;
        *handed[open.node].add_calls() = open.call;
    }
    for (auto& [node, response] : handed) end_poll(node, std::move(response), later);
}

void CsiCalls::end_poll(const std::string& node_id, cluster::CSICallsResponse response, Later& later) {
    auto poll = polls_.extract(node_id);
    if (!poll) return;
    term_.cancel(poll.mapped().timer);
    later.emplace_back(
        [done = std::move(poll.mapped().done), response = std::move(response)] { done(response); });
}

void CsiCalls::poll(const cluster::CSICallsRequest& request, Polled done) {
    const auto& node_id = request.node_id();
    with_lock([&](Later& later) {
        if (over_) {
            later.emplace_back([done] { done(csi_term_over()); });
            return;
        }
        end_poll(node_id, {}, later);  // replaces the node's previous poll
        for (auto& [id, open] : calls_) {
            const bool has = std::ranges::count(request.taken(), id) > 0;
            if (has && open.node.empty()) open.node = node_id;
            if (open.node != node_id) continue;
            open.taken = has;
            if (!has) open.node.clear();  // the agent restarted or never received the call
        }
        const auto timer = term_.after(
            kCsiPollNs, [this, node_id] { with_lock([&](Later& then) { end_poll(node_id, {}, then); }); });
        polls_[node_id] = {std::move(done), timer};
        hand_out(later);
    });
}

void CsiCalls::answer(const cluster::CSIAnswerRequest& request) {
    with_lock([&](Later& later) {
        const auto found = calls_.find(request.call_id());
        if (found == calls_.end() || found->second.node != request.node_id()) return;
        Result<std::string> result = request.response();
        if (request.code() != 0) result = Error(csi_code(request.code()), request.error());
        later.emplace_back([done = std::move(found->second.done), result] { done(result); });
        calls_.erase(found);
    });
}

}  // namespace drover::server
