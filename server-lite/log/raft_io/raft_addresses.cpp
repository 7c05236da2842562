// SPDX-License-Identifier: Apache-2.0
// RaftLog: tracks the current address of each server, and reports those that do not respond.
#include <algorithm>

#include "base/log.h"
#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server::raft {
namespace {

constexpr int64_t kSilentNs = 2'000'000'000;  // a server that is silent this long may use a new address
// The largest term increase accepted from a peer. It allows for one election per second for 136 years.
constexpr uint64_t kTermJumpMax = 1ull << 32;
constexpr int64_t kFirstReportNs = 5'000'000'000;  // time without a leader before the first warning
constexpr int64_t kReportEveryNs = 30'000'000'000;

}  // namespace

// Rejects a message with a duplicate server ID or an implausible term. Two servers with one ID could vote
// twice, so an ID is accepted from a second address only after the first has fallen silent.
Status RaftLog::check_sender(const std::string& address, const Message& message) {
    if (message.from == self_.id)
        return Error(Code::FailedPrecondition,
                     "it has this server's id: its data_dir is a copy of this one's");
    if (message.term > core_->term() && message.term - core_->term() > kTermJumpMax)
        return make_error(Code::InvalidArgument,
                          "its term {} is implausibly far ahead of this server's term {}", message.term,
                          core_->term());
    if (senders_.size() >= kSendersMax) senders_.clear();
    auto& sender = senders_[message.from];
    const int64_t now = runtime_.mono_now();
    if (sender.address != address && sender.last_seen != 0 && now < sender.last_seen + kSilentNs)
        return make_error(Code::FailedPrecondition,
                          "the server at {} has the same id: the data_dir of one is a copy of the other's",
                          sender.address);
    sender = {address, now};
    return {};
}

Peer RaftLog::peer(const ServerId& id) const {
    Peer found{id, "", false};
    for (const auto& member : core_->log().members())
        if (member.id == id) found = member;
    if (id == self_.id && !self_.address.empty()) found.address = self_.address;
    if (const auto known = senders_.find(id); known != senders_.end() && !known->second.address.empty())
        found.address = known->second.address;
    return found;
}

bool RaftLog::silent(const ServerId& id) const {
    const auto found = senders_.find(id);
    return found == senders_.end() || found->second.last_seen == 0 ||
           runtime_.mono_now() >= found->second.last_seen + kSilentNs;
}

// Switches unresponsive peers to the addresses that gossip reports for them. Does nothing while there is a
// leader, because the leader records new addresses in the log.
void RaftLog::suggest_addresses(const std::vector<Peer>& servers) {
    thread_.post(
        [this, servers] {
            if (!core_->leader().empty()) return;
            for (const auto& server : servers) {
                const auto known = peer(server.id).address;
                if (server.id == self_.id || known.empty() || known == server.address || !silent(server.id))
                    continue;
                log::info(kRaftComponent, "trying a server at the address that gossip reports",
                          {{"id", server.id}, {"address", server.address}, {"previous", known}});
                senders_[server.id].address = server.address;
            }
        },
        LogThread::kEventsMax);
}

void RaftLog::report_unreachable() {
    const int64_t now = runtime_.mono_now();
    if (!core_->leader().empty() || report_at_ == 0) report_at_ = now + kFirstReportNs;
    if (now < report_at_) return;
    report_at_ = now + kReportEveryNs;
    for (const auto& member : core_->log().members())
        if (member.voter && member.id != self_.id && silent(member.id))
            log::warn(kRaftComponent, "there is no leader, and a voter does not respond",
                      {{"id", member.id},
                       {"address", peer(member.id).address},
                       {"see", "docs/operating/recovery.md"}});
}

}  // namespace drover::server::raft
