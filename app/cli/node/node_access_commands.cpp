// SPDX-License-Identifier: Apache-2.0
// The `node intro` and `node identity` commands.
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"
#include "proto/cluster/node_identities.pb.h"

namespace drover::cli {
namespace {

int node_intro_create(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::NodeIntroductionRequest request;
    request.set_node_name(in.text("node-name"));
    request.set_node_pool(in.text("node-pool"));
    if (in.given("ttl")) request.set_ttl(in.number("ttl"));
    cluster::NodeTokenResponse response;
    if (auto sent = client->put_message("/v1/acl/identity/client-introduction-token", request, response);
        !sent)
        return fail(in, "Error creating introduction token: {}", sent.error());
    if (wants_data(in)) return print_data(in, model::json::encode(response));
    in.io.data_line(response.jwt());
    return kExitOk;
}

std::string node_claims_table(const model::Value& claims) {
    std::vector<Row> rows = {{"Claim Key", "Claim Value"}};
    for (const char* name : {"aud", "exp", "iat", "jti", "nbf", "sub", "nomad_node_class",
                             "nomad_node_datacenter", "nomad_node_id", "nomad_node_pool"}) {
        const auto& value = field(claims, name);
        if (value.has_int_value())
            rows.push_back(
                {name, format_time(std::clamp<int64_t>(value.int_value(), 0, UINT32_MAX) * kSecond)});
        else if (value.has_string_value())
            rows.push_back({name, value.string_value()});
    }
    return table(rows);
}

int node_identity_get(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto id = resolve_node(in, *client, in.args[0]);
    if (!id) return kExitError;
    const auto reply = client->get("/v1/client/identity", {{"node_id", *id}});
    if (!reply) return fail(in, "Error reading node identity: {}", reply.error());
    const auto body = model::json::parse_value(reply->body);
    if (!body) return fail(in, "Error reading node identity: {}", body.error());
    const auto& claims = field(*body, "Claims");
    if (wants_data(in)) return print_data(in, model::json::encode_value(claims));
    in.io.line(node_claims_table(claims));
    return kExitOk;
}

int node_identity_renew(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto id = resolve_node(in, *client, in.args[0]);
    if (!id) return kExitError;
    const auto reply = client->put("/v1/client/identity/renew", "{}", {{"node_id", *id}});
    return reply ? kExitOk : fail(in, "Error renewing node identity: {}", reply.error());
}

}  // namespace

std::vector<Command> node_access_commands() {
    return {
        {.name = "node intro create",
         .synopsis = "Creates a token that lets a client join a node pool",
         .usage = "[options]",
         .description = "Prints the token. Pass it to the client with -client-intro-token, in "
                        "NOMAD_CLIENT_INTRO_TOKEN, or as intro_token.jwt in its state directory.",
         .flags = {{"node-name", kText, "The only node name that the token admits. Default: any."},
                   {"node-pool", kText, "The pool to join. Default: default."},
                   {"ttl", kDuration, "How long the token is valid, up to the servers' maximum."},
                   kJson,
                   kTemplate},
         .run = node_intro_create},
        {.name = "node identity get",
         .synopsis = "Shows the claims of a node's identity",
         .usage = "[options] <node>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<node>"),
         .run = node_identity_get},
        {.name = "node identity renew",
         .synopsis = "Renews a node's identity now",
         .usage = "[options] <node>",
         .args = one_argument("<node>"),
         .run = node_identity_renew},
    };
}

}  // namespace drover::cli
