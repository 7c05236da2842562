// SPDX-License-Identifier: Apache-2.0
// The `cluster token`, `cluster machine` and `cluster ca` commands.
#include "base/clock.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"
#include "proto/cluster/enrollment.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kJoinTokensPath = "/v1/cluster/tokens", kMachinesPath = "/v1/cluster/machines";

// Prints the list at `path`. `noun` names one of its items.
template <class T>
int print_cluster_list(Invocation& in, std::string_view path, std::string_view noun, Row header,
                       const std::function<Row(const T&)>& row_of) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->get(path);
    if (!reply) return fail(in, "Error listing {}s: {}", noun, reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    const auto items = read_list<T>(reply->body);
    if (!items) return fail(in, "Error listing {}s: {}", noun, items.error());
    std::vector<Row> rows{std::move(header)};
    for (const auto& item : *items) rows.push_back(row_of(item));
    in.io.line(items->empty() ? fmt::format("No {}s found", noun) : table(rows));
    return kExitOk;
}

// Deletes the only item of the list at `list_path` whose ID begins with the argument, and returns it.
template <class T>
Result<T> delete_by_id_prefix(Invocation& in, api::Client& client, std::string_view list_path,
                              const std::string& item_path) {
    const auto& prefix = in.args[0];
    // This also keeps a token's secret, given by mistake, out of the URL and the logs.
    if (prefix.size() < 2 || prefix.find_first_not_of("0123456789abcdef-") != std::string::npos)
        return Error(Code::InvalidArgument,
                     "expected an ID from the `list` command, or at least its first two characters");
    DROVER_TRY(const auto found, get_list<T>(client, list_path, {{"prefix", prefix}}));
    if (found.empty())
        return make_error(Code::NotFound, "no ID begins with {:?}: see the `list` command", prefix);
    if (found.size() != 1)
        return make_error(Code::InvalidArgument, "{} IDs begin with {:?}, expected one", found.size(),
                          prefix);
    DROVER_CHECK(client.erase(item_path + api::escape_segment(found[0].id())));
    return found[0];
}

std::string join_token_uses(const cluster::JoinToken& token) {
    return fmt::format("{} of {}", token.uses(),
                       token.max_uses() == 0 ? "unlimited" : std::to_string(token.max_uses()));
}

int cluster_token_create(Invocation& in) {
    const int64_t uses = in.given("uses") ? in.number("uses") : 0;
    if (in.given("uses") && (uses < 1 || uses > UINT32_MAX))
        return usage_error(in, fmt::format("-uses is {}, expected 1 to {}", uses, UINT32_MAX));
    if (in.given("ttl") && in.number("ttl") <= 0)
        return usage_error(in, "-ttl must be positive: every join token expires");
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::CreateJoinTokenRequest request;
    request.set_role(in.text("role"));
    request.set_node_pool(in.text("node-pool"));
    request.set_max_uses(static_cast<uint32_t>(uses));
    if (in.given("ttl")) request.set_ttl(in.number("ttl"));
    cluster::CreateJoinTokenResponse response;
    if (auto sent = client->put_message(kJoinTokensPath, request, response); !sent)
        return fail(in, "Error creating join token: {}", sent.error());
    if (wants_data(in)) return print_data(in, model::json::encode(response));
    const auto& info = response.info();
    in.io.line(key_values({{"ID", info.id()},
                           {"Role", info.role()},
                           {"Node Pool", info.node_pool()},
                           {"Uses", join_token_uses(info)},
                           {"Expires", format_time(info.expiration_time())}}));
    in.io.line(fmt::format(
        "\nRun this on the new {}. The token is not shown again.\n\n  drover cluster join {} {}", info.role(),
        response.servers().empty() ? "ADDRESS" : shell_word(response.servers(0).http()), response.token()));
    return kExitOk;
}

int cluster_token_list(Invocation& in) {
    return print_cluster_list<cluster::JoinToken>(
        in, kJoinTokensPath, "join token", {"ID", "Role", "Node Pool", "Uses", "Expires", "Status"},
        [](const auto& token) {
            const bool used_up = token.max_uses() != 0 && token.uses() >= token.max_uses();
            const char* status = used_up                                 ? "used up"
                                 : token.expiration_time() <= unix_now() ? "expired"
                                                                         : "valid";
            return Row{token.id(),
                       token.role(),
                       token.node_pool(),
                       join_token_uses(token),
                       format_time(token.expiration_time()),
                       status};
        });
}

int cluster_token_revoke(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto token =
        delete_by_id_prefix<cluster::JoinToken>(in, *client, kJoinTokensPath, "/v1/cluster/token/");
    if (!token) return fail(in, "Error revoking join token: {}", token.error());
    in.io.line(fmt::format("Revoked join token {}", token->id()));
    return kExitOk;
}

int cluster_machine_list(Invocation& in) {
    return print_cluster_list<cluster::Machine>(
        in, kMachinesPath, "machine",
        {"ID", "Name", "Role", "Node Pool", "Status", "Address", "Token", "Joined"},
        [&](const auto& machine) {
            return Row{limit_id(machine.id(), id_length(in)),
                       machine.name(),
                       machine.role(),
                       machine.node_pool(),
                       machine.status(),
                       machine.address(),
                       machine.token_id(),
                       format_time(machine.join_time())};
        });
}

int cluster_machine_remove(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto machine =
        delete_by_id_prefix<cluster::Machine>(in, *client, kMachinesPath, "/v1/cluster/machine/");
    if (!machine) return fail(in, "Error removing machine: {}", machine.error());
    in.io.line(fmt::format("Removed {} {:?} ({})", machine->role(), machine->name(), machine->id()));
    in.io.line("If the machine still runs, shut it down: removal does not stop any tasks on it.");
    return kExitOk;
}

int cluster_ca_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::ClusterCAResponse ca;
    if (auto read = client->get_message("/v1/cluster/ca", ca); !read)
        return fail(in, "Error reading the cluster CA: {}", read.error());
    if (wants_data(in)) return print_data(in, model::json::encode(ca));
    std::vector<Row> rows = {{"Fingerprint", "Certificate TTL", "Created", "Expires", "Status"}};
    for (const auto& one : ca.authorities()) {
        const bool trusted = ca.trust_bundle().find(one.certificate()) != std::string::npos;
        rows.push_back({in.on("verbose") ? one.fingerprint() : limit_id(one.fingerprint(), kShortId),
                        format_duration(one.certificate_ttl()), format_time(one.create_time()),
                        format_time(one.expiration_time()),
                        one.retire_time() == 0 ? "active"
                        : trusted              ? "trusted until " + format_time(one.retire_time())
                                               : "retired"});
    }
    in.io.line(table(rows));
    return kExitOk;
}

int cluster_ca_rotate(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::RotateCARequest request;
    if (in.given("cert-ttl")) request.set_certificate_ttl(in.number("cert-ttl"));
    if (const auto reply = client->put("/v1/cluster/ca/rotate", model::json::encode(request)); !reply)
        return fail(in, "Error rotating the cluster CA: {}", reply.error());
    in.io.line("Rotated the cluster CA. Agents switch to it when they renew their certificates.");
    in.io.line(
        "Take a new backup now: if new servers restore an older one, every client has to repeat `drover "
        "cluster join`.");
    return kExitOk;
}

}  // namespace

std::vector<Command> enrollment_commands() {
    return {
        {.name = "cluster token create",
         .synopsis = "Creates a token that lets machines join the cluster",
         .usage = "[options]",
         .description = "Prints the `cluster join` command with the token. Protect a server token like a "
                        "management token.",
         .flags = {{"role", kText, "The role of the machines: client or server.", "client"},
                   {"node-pool", kText, "The only node pool that they may join. Default: default."},
                   {"ttl", kDuration, "How long the token is valid. Default: 24h."},
                   {"uses", kInt, "How many machines may join. Default: unlimited."},
                   kJson,
                   kTemplate},
         .run = cluster_token_create},
        {.name = "cluster token list",
         .synopsis = "Lists join tokens",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = cluster_token_list},
        {.name = "cluster token revoke",
         .synopsis = "Revokes a join token",
         .usage = "[options] <id>",
         .description = "Machines that have joined with the token stay in the cluster.",
         .args = one_argument("<id>"),
         .run = cluster_token_revoke},
        {.name = "cluster machine list",
         .synopsis = "Lists the enrolled machines and their status",
         .usage = "[options]",
         .flags = {kVerbose, kJson, kTemplate},
         .run = cluster_machine_list},
        {.name = "cluster machine remove",
         .synopsis = "Removes a server or client from the cluster",
         .usage = "[options] <id>",
         .description = "Revokes the machine's certificates and purges its node, so drain that first. A "
                        "server also leaves Raft and gossip, and receives no new keys.",
         .args = one_argument("<id>"),
         .run = cluster_machine_remove},
        {.name = "cluster ca status",
         .synopsis = "Shows the cluster CA and its predecessors",
         .usage = "[options]",
         .flags = {kVerbose, kJson, kTemplate},
         .run = cluster_ca_status},
        {.name = "cluster ca rotate",
         .synopsis = "Replaces the cluster CA",
         .usage = "[options]",
         .description =
             "The old CA stays trusted until its last certificate has expired. No agent needs a restart.",
         .flags = {{"cert-ttl", kDuration, "The lifetime of new agent certificates. Default: unchanged."}},
         .run = cluster_ca_rotate},
    };
}

}  // namespace drover::cli
