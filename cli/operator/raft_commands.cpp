// SPDX-License-Identifier: Apache-2.0
// operator raft: who keeps the state of a region together, and what a server has on its disk.
#include "cli/framework/support.h"
#include "cli/verbs.h"
#include "proto/cluster/operator.pb.h"
#include "server-lite/backup/offline.h"

namespace drover::cli {

int raft_list_peers(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (in.on("stale")) query.emplace_back("stale", "true");
    cluster::RaftConfiguration raft;
    if (auto got = client->get_message("/v1/operator/raft/configuration", raft, query); !got)
        return fail(in, "Failed to retrieve raft configuration: {}", got.error().message());
    std::vector<Row> rows = {{"Node", "ID", "Address", "State", "Voter", "RaftProtocol"}};
    for (const auto& server : raft.servers())
        rows.push_back({server.node(), server.id(), server.address(), server.leader() ? "leader" : "follower",
                        true_or_false(server.voter()), server.raft_protocol()});
    in.io.line(table(rows));
    return kExitOk;
}

int raft_remove_peer(Invocation& in) {
    const auto id = in.text("peer-id");
    if (id.empty()) return fail_text(in, "Missing peer id required");
    auto client = make_client(in);
    if (!client) return kExitError;
    if (auto reply = client->erase("/v1/operator/raft/peer", {{"id", id}}); !reply)
        return fail(in, "Error removing peer: {}", reply.error().message());
    in.io.line(fmt::format("Removed peer with id \"{}\"", id));
    return kExitOk;
}

int raft_transfer_leadership(Invocation& in) {
    const auto id = in.text("peer-id"), address = in.text("peer-address");
    if (id.empty() == address.empty())
        return fail_text(
            in, "Error transferring leadership to peer: one of -peer-id and -peer-address is expected");
    auto client = make_client(in);
    if (!client) return kExitError;
    const api::QueryParams query = {id.empty() ? std::pair("address", address) : std::pair("id", id)};
    if (auto reply = client->put("/v1/operator/raft/transfer-leadership", "", query); !reply)
        return fail(in, "Error transferring leadership to peer: {}", reply.error().message());
    in.io.line(fmt::format("Transferred leadership to peer with {} \"{}\"", id.empty() ? "address" : "id",
                           id.empty() ? address : id));
    return kExitOk;
}

int raft_info(Invocation& in) {
    const auto info = server::read_log_info(in.args[0]);
    if (!info) return fail(in, "Failed to open the log: {}", info.error().message());
    in.io.line(
        fmt::format("path:        {}\nlength:      {}\nfirst index: {}\nlast index:  {}\nsnapshot:    {}\n"
                    "term:        {}\nserver id:   {}\n",
                    info->path, info->last == 0 ? 0 : info->last - info->first + 1, info->first, info->last,
                    info->snapshot, info->term, info->id));
    std::vector<Row> rows = {{"ID", "Address", "Voter"}};
    for (const auto& member : info->members)
        rows.push_back({member.id, member.address, true_or_false(member.voter)});
    in.io.line(rows.size() == 1 ? "This server has kept its log alone" : table(rows));
    return kExitOk;
}

int raft_logs(Invocation& in) {
    const auto done = server::read_log(in.args[0], in.on("pretty") ? 2 : 0, in.io.out);
    return done ? kExitOk : fail(in, "Failed to read the log: {}", done.error().message());
}

int raft_state(Invocation& in) {
    if (in.number("last-index") < 0) return fail_text(in, "-last-index takes 0 or more");
    const auto done =
        server::read_log_state(in.args[0], static_cast<uint64_t>(in.number("last-index")), in.io.out);
    return done ? kExitOk : fail(in, "Failed to read the state: {}", done.error().message());
}

}  // namespace drover::cli
