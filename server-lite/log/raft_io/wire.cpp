// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/wire.h"

#include "proto/raft/peer.pb.h"

namespace drover::server::raft {
namespace {

void put(const Members& members, raftwire::Members& out) {
    for (const auto& member : members) {
        auto& one = *out.add_members();
        one.set_id(member.id);
        one.set_address(member.address);
        one.set_voter(member.voter);
    }
}

Members take(const raftwire::Members& members) {
    Members out;
    for (const auto& member : members.members())
        out.push_back({member.id(), member.address(), member.voter()});
    return out;
}

void put(const RequestVote& body, raftwire::Envelope& out) {
    auto& one = *out.mutable_request_vote();
    one.set_last_index(body.last_index);
    one.set_last_term(body.last_term);
    one.set_pre(body.pre);
    one.set_transfer(body.transfer);
    one.set_nonce(body.nonce);
}

void put(const VoteReply& body, raftwire::Envelope& out) {
    out.mutable_vote_reply()->set_pre(body.pre);
    out.mutable_vote_reply()->set_granted(body.granted && out.recovery() == 0);
    out.mutable_vote_reply()->set_granted_in_recovery(body.granted && out.recovery() != 0);
    out.mutable_vote_reply()->set_nonce(body.nonce);
}

void put(const AppendEntries& body, raftwire::Envelope& out) {
    auto& one = *out.mutable_append_entries();
    one.set_prev_index(body.prev_index);
    one.set_prev_term(body.prev_term);
    one.set_commit(body.commit);
    one.set_match(body.match);
    one.set_recovered(body.recovered);
    one.set_round(body.round);
    for (const auto& entry : body.entries) {
        auto& added = *one.add_entries();
        added.set_index(entry.index);
        added.set_term(entry.term);
        added.set_kind(static_cast<uint32_t>(entry.kind));
        if (entry.command) added.set_command(*entry.command);
        if (entry.kind == LogEntry::Kind::Members) put(entry.members, *added.mutable_members());
    }
}

void put(const AppendReply& body, raftwire::Envelope& out) {
    auto& one = *out.mutable_append_reply();
    one.set_ok(body.ok);
    one.set_index(body.index);
    one.set_hint_index(body.hint_index);
    one.set_hint_term(body.hint_term);
    one.set_round(body.round);
}

void put(const InstallSnapshot& body, raftwire::Envelope& out) {
    auto& one = *out.mutable_install_snapshot();
    one.set_index(body.snapshot.index);
    one.set_term(body.snapshot.term);
    put(body.snapshot.members, *one.mutable_members());
    one.set_offset(body.offset);
    one.set_data(body.data);
    one.set_last(body.last);
}

void put(const SnapshotReply& body, raftwire::Envelope& out) {
    out.mutable_snapshot_reply()->set_index(body.index);
    out.mutable_snapshot_reply()->set_offset(body.offset);
}

void put(const TimeoutNow&, raftwire::Envelope& out) {
    out.mutable_timeout_now();
}

std::optional<AppendEntries> take(raftwire::AppendEntries& body) {
    AppendEntries out{body.prev_index(), body.prev_term(), body.commit(), body.round(), {}};
    out.match = body.match();
    out.recovered = body.recovered();
    for (auto& entry : *body.mutable_entries()) {
        if (entry.kind() > static_cast<uint32_t>(LogEntry::Kind::Members)) return std::nullopt;
        LogEntry one{entry.index(), entry.term(), static_cast<LogEntry::Kind>(entry.kind()), nullptr, {}};
        if (one.kind == LogEntry::Kind::Command)
            one.command = std::make_shared<const std::string>(std::move(*entry.mutable_command()));
        if (one.kind == LogEntry::Kind::Members) one.members = take(entry.members());
        out.entries.push_back(std::move(one));
    }
    return out;
}

}  // namespace

void to_wire(const Message& message, raftwire::Envelope& out) {
    out.set_from(message.from);
    out.set_to(message.to);
    out.set_term(message.term);
    out.set_recovery(message.recovery);
    std::visit([&](const auto& body) { put(body, out); }, message.body);
}

std::optional<Message> from_wire(raftwire::Envelope& envelope) {
    Message out{envelope.from(), envelope.to(), envelope.term(), TimeoutNow{}, envelope.recovery()};
    switch (envelope.body_case()) {
        case raftwire::Envelope::kRequestVote: {
            const auto& body = envelope.request_vote();
            out.body =
                RequestVote{body.last_index(), body.last_term(), body.pre(), body.transfer(), body.nonce()};
            break;
        }
        case raftwire::Envelope::kVoteReply: {
            const auto& body = envelope.vote_reply();
            out.body = VoteReply{body.pre(), body.granted() || body.granted_in_recovery(), body.nonce()};
            break;
        }
        case raftwire::Envelope::kAppendEntries: {
            auto body = take(*envelope.mutable_append_entries());
            if (!body) return std::nullopt;
            out.body = std::move(*body);
            break;
        }
        case raftwire::Envelope::kAppendReply: {
            const auto& body = envelope.append_reply();
            out.body =
                AppendReply{body.ok(), body.index(), body.hint_index(), body.hint_term(), body.round()};
            break;
        }
        case raftwire::Envelope::kInstallSnapshot: {
            auto& body = *envelope.mutable_install_snapshot();
            out.body = InstallSnapshot{{body.index(), body.term(), take(body.members())},
                                       body.offset(),
                                       std::move(*body.mutable_data()),
                                       body.last()};
            break;
        }
        case raftwire::Envelope::kSnapshotReply:
            out.body = SnapshotReply{envelope.snapshot_reply().index(), envelope.snapshot_reply().offset()};
            break;
        case raftwire::Envelope::kTimeoutNow:
            break;
        case raftwire::Envelope::BODY_NOT_SET:
            return std::nullopt;
    }
    return out;
}

std::string encode_members(const Members& members) {
    raftwire::Members out;
    put(members, out);
    return out.SerializeAsString();
}

std::optional<Members> decode_members(std::string_view bytes) {
    raftwire::Members members;
    if (!members.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return std::nullopt;
    return take(members);
}

}  // namespace drover::server::raft
