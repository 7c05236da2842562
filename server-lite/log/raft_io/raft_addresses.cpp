// SPDX-License-Identifier: Apache-2.0
// RaftLog: tracks the current address of each server, and reports those that do not respond.
#include <algorithm>

#include "base/log.h"
#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server::raft {
namespace {

constexpr int64_t kSilentNs = 2'000'000'000;       // after it a server may have moved to another address
constexpr uint64_t kTermsMax = 1ull << 32;         // that nobody can have missed: one a second for 136 years
constexpr int64_t kFirstReportNs = 5'000'000'000;  // without a leader
constexpr int64_t kReportEveryNs = 30'000'000'000;

}  // namespace

// Two servers of one id would have two votes: the first that speaks is heard until it is silent.
Status RaftLog::believe(const std::string& address, const Message& message) {
    if (message.from == self_.id)
        return Error(Code::FailedPrecondition,
                     "it has this server's id: its data_dir is a copy of this one's");
    if (message.term > core_->term() && message.term - core_->term() > kTermsMax)
        return make_error(Code::InvalidArgument, "it speaks of term {}, and this is {}", message.term,
                          core_->term());
    if (speakers_.size() >= kSpeakersMax) speakers_.clear();
    auto& speaker = speakers_[message.from];
    const int64_t now = runtime_.mono_now();
    if (speaker.address != address && speaker.heard != 0 && now < speaker.heard + kSilentNs)
        return make_error(Code::FailedPrecondition,
                          "the server at {} has the same id: the data_dir of one is a copy of the other's",
                          speaker.address);
    speaker = {address, now};
    return {};
}

Peer RaftLog::peer(const ServerId& id) const {
    Peer found{id, "", false};
    for (const auto& member : core_->log().members())
        if (member.id == id) found = member;
    if (id == self_.id && !self_.address.empty()) found.address = self_.address;
    if (const auto known = speakers_.find(id); known != speakers_.end() && !known->second.address.empty())
        found.address = known->second.address;
    return found;
}

bool RaftLog::silent(const ServerId& id) const {
    const auto found = speakers_.find(id);
    return found == speakers_.end() || found->second.heard == 0 ||
           runtime_.mono_now() >= found->second.heard + kSilentNs;
}

// A leader changes addresses through the log instead.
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
                speakers_[server.id].address = server.address;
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
