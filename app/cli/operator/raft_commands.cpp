// SPDX-License-Identifier: Apache-2.0
// The `operator raft` commands: peer management and offline inspection of the log.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/cluster/operator.pb.h"
#include "server-lite/backup/offline.h"

namespace drover::cli {
namespace {

int raft_list_peers(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (in.on("stale")) query.emplace_back("stale", "true");
    cluster::RaftConfiguration raft;
    if (auto got = client->get_message("/v1/operator/raft/configuration", raft, query); !got)
        return fail(in, "Failed to retrieve raft configuration: {}", got.error());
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
        return fail(in, "Error removing peer: {}", reply.error());
    in.io.line(fmt::format("Removed peer with id \"{}\"", id));
    return kExitOk;
}

int raft_transfer_leadership(Invocation& in) {
    const auto id = in.text("peer-id"), address = in.text("peer-address");
    if (id.empty() == address.empty())
        return fail_text(in,
                         "Error transferring leadership to peer: specify either -peer-id or -peer-address");
    auto client = make_client(in);
    if (!client) return kExitError;
    const api::QueryParams query = {id.empty() ? std::pair("address", address) : std::pair("id", id)};
    if (auto reply = client->put("/v1/operator/raft/transfer-leadership", "", query); !reply)
        return fail(in, "Error transferring leadership to peer: {}", reply.error());
    in.io.line(fmt::format("Transferred leadership to peer with {} \"{}\"", id.empty() ? "address" : "id",
                           id.empty() ? address : id));
    return kExitOk;
}

int raft_info(Invocation& in) {
    const auto info = server::read_log_info(in.args[0]);
    if (!info) return fail(in, "Failed to open the log: {}", info.error());
    in.io.line(
        fmt::format("path:        {}\nlength:      {}\nfirst index: {}\nlast index:  {}\nsnapshot:    {}\n"
                    "term:        {}\nserver id:   {}\n",
                    info->path, info->last == 0 ? 0 : info->last - info->first + 1, info->first, info->last,
                    info->snapshot, info->term, info->id));
    std::vector<Row> rows = {{"ID", "Address", "Voter"}};
    for (const auto& member : info->members)
        rows.push_back({member.id, member.address, true_or_false(member.voter)});
    in.io.line(rows.size() == 1 ? "No Raft peers are recorded" : table(rows));
    return kExitOk;
}

int raft_logs(Invocation& in) {
    const auto done = server::read_log(in.args[0], in.on("pretty") ? 2 : 0, in.io.out);
    return done ? kExitOk : fail(in, "Failed to read the log: {}", done.error());
}

int raft_state(Invocation& in) {
    if (in.number("last-index") < 0) return fail_text(in, "-last-index cannot be negative");
    const auto done =
        server::read_log_state(in.args[0], static_cast<uint64_t>(in.number("last-index")), in.io.out);
    return done ? kExitOk : fail(in, "Failed to read the state: {}", done.error());
}

}  // namespace

std::vector<Command> raft_commands() {
    return {
        {.name = "operator raft list-peers",
         .synopsis = "Lists the Raft peers",
         .usage = "[options]",
         .flags = {kStale},
         .run = raft_list_peers},
        {.name = "operator raft remove-peer",
         .synopsis = "Removes a server from the Raft configuration",
         .usage = "[options]",
         .description = "Use it for a server that 'server members' no longer lists. For one that is still "
                        "listed, use 'server force-leave'.",
         .flags = {{"peer-id", kText, "The server's ID, as shown by 'operator raft list-peers'."}},
         .run = raft_remove_peer},
        {.name = "operator raft transfer-leadership",
         .synopsis = "Transfers leadership to another server",
         .usage = "[options]",
         .flags = {{"peer-id", kText, "The new leader's ID."},
                   {"peer-address", kText, "The new leader's address, as host:port."}},
         .run = raft_transfer_leadership},
        {.name = "operator raft info",
         .synopsis = "Shows the indexes, term and peers of a Raft log on disk",
         .usage = "[options] <path to the data_dir>",
         .description = "Does not modify the data directory. The server must be stopped.",
         .general = General::None,
         .args = one_argument("<path>"),
         .run = raft_info},
        {.name = "operator raft logs",
         .synopsis = "Prints the entries of a Raft log on disk as JSON",
         .usage = "[options] <path to the data_dir>",
         .description = "Does not modify the data directory. The server must be stopped. The output includes "
                        "the secrets of ACL tokens.",
         .general = General::None,
         .flags = {{"pretty", kBool, "Indent the JSON output."}},
         .args = one_argument("<path>"),
         .run = raft_logs},
        {.name = "operator raft state",
         .synopsis = "Prints the cluster state on disk as JSON",
         .usage = "[options] <path to the data_dir>",
         .description = "Does not modify the data directory. The server must be stopped. The output includes "
                        "the secrets of ACL tokens.",
         .general = General::None,
         .flags = {{"last-index", kInt, "Replay the log only up to this index. Default: the last entry."}},
         .args = one_argument("<path>"),
         .run = raft_state},
    };
}

}  // namespace drover::cli
