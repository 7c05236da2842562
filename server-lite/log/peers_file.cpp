// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/peers_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "base/files.h"
#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/json/json.h"
#include "proto/model/value.pb.h"
#include "server-lite/log/raft_io/raft_store.h"

namespace drover::server {
namespace {

constexpr uint64_t kPeersFileBytesMax = 1u << 20;

Error entry_error(size_t at, std::string_view what) {
    return make_error(Code::InvalidArgument, "entry {}: {}", at, what);
}

Result<raft::Peer> peer_with_address(const std::string& address, const raft::Members& known, size_t at) {
    for (const auto& peer : known)
        if (peer.address == address) return raft::Peer{peer.id, address, true};
    std::vector<std::string> addresses;
    for (const auto& peer : known) addresses.push_back(peer.address);
    return entry_error(
        at,
        fmt::format("\"{}\" is not a server of this cluster, which has {}: write {{\"id\": ..., \"address\": "
                    "...}} for one that has moved",
                    address, join(addresses, ", ")));
}

Result<raft::Peer> read_peer(const model::Value& value, const raft::Members& known, size_t at) {
    if (value.kind_case() == model::Value::kStringValue)
        return peer_with_address(value.string_value(), known, at);
    if (value.kind_case() != model::Value::kMapValue)
        return entry_error(at, fmt::format("found {}, expected {{\"id\": ..., \"address\": ...}}",
                                           model::json::encode_value(value)));
    raft::Peer peer{"", "", true};
    for (const auto& [name, field] : value.map_value().fields()) {
        if (name == "id" && field.kind_case() == model::Value::kStringValue)
            peer.id = field.string_value();
        else if (name == "address" && field.kind_case() == model::Value::kStringValue)
            peer.address = field.string_value();
        else if (name == "non_voter" && field.kind_case() == model::Value::kBoolValue)
            peer.voter = !field.bool_value();
        else
            return entry_error(
                at, fmt::format(
                        "found \"{}\": {}; expected id and address (strings) and non_voter (true or false)",
                        name, model::json::encode_value(field)));
    }
    if (!is_uuid(peer.id))
        return entry_error(at, fmt::format("id \"{}\": expected the UUID that `operator raft list-peers` and "
                                           "`operator raft info` show",
                                           peer.id));
    const auto address = parse_host_port(peer.address);
    if (!address || address->port == 0)
        return entry_error(
            at, fmt::format("address \"{}\": expected the host:port of the cluster RPC", peer.address));
    return peer;
}

// Replaces the membership stored in `dir` with the peers listed in the file at `path`.
Status apply_peers_file(const std::string& dir, const std::string& path) {
    DROVER_TRY(const auto text, read_file(path, kPeersFileBytesMax));
    if (!path_exists(join_path(dir, "raft.db")))
        return make_error(Code::FailedPrecondition, "{}: there is no Raft log in {} to recover", path, dir);
    DROVER_TRY(const auto store, raft::RaftStore::open(dir, ""));
    auto stored = store->take_stored();
    auto known = stored.snapshot.members;
    for (const auto& entry : stored.entries)
        if (entry.kind == raft::LogEntry::Kind::Members) known = entry.members;
    DROVER_TRY(const auto members, read_peers(text, known).context(path));
    const bool has_own =
        std::any_of(members.begin(), members.end(), [&](const auto& peer) { return peer.id == store->id(); });
    if (!has_own)
        return make_error(Code::InvalidArgument, "{}: this server is not listed: its id is {}", path,
                          store->id());
    DROVER_CHECK(store->replace_members(members, std::move(stored)));
    log::warn("server.raft", "replaced the Raft configuration from a peers file",
              {{"file", path}, {"members", members.size()}});
    return {};
}

}  // namespace

Result<raft::Members> read_peers(const std::string& text, const raft::Members& known) {
    DROVER_TRY(const auto value, model::json::parse_value(text));
    if (value.kind_case() != model::Value::kListValue || value.list_value().values().empty())
        return make_error(Code::InvalidArgument, "expected a list of servers");
    raft::Members members;
    std::set<std::string> ids, addresses;
    for (const auto& each : value.list_value().values()) {
        DROVER_TRY(auto peer, read_peer(each, known, members.size()));
        if (!ids.insert(peer.id).second || !addresses.insert(peer.address).second)
            return entry_error(members.size(), fmt::format("{} at {}: its id or address is listed twice",
                                                           peer.id, peer.address));
        members.push_back(std::move(peer));
    }
    if (std::none_of(members.begin(), members.end(), [](const auto& peer) { return peer.voter; }))
        return make_error(Code::InvalidArgument, "none of these servers is a voter");
    std::sort(members.begin(), members.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
    return members;
}

Status use_peers_file(const std::string& dir) {
    const auto own = join_path(dir, "peers.json"), nomads = join_path(dir, "raft/peers.json");
    if (path_exists(own) && path_exists(nomads))
        return make_error(Code::InvalidArgument, "both {} and {} exist: remove one", own, nomads);
    const auto& path = path_exists(nomads) ? nomads : own;
    if (!path_exists(path)) return {};
    DROVER_CHECK(apply_peers_file(dir, path));
    if (::rename(path.c_str(), (path + ".used").c_str()) != 0)
        return Error::from_errno(fmt::format("rename {}", path));
    return fsync_dir(path.substr(0, path.rfind('/')));
}

}  // namespace drover::server
