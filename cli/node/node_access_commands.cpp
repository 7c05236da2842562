// SPDX-License-Identifier: Apache-2.0
// node intro create, node identity get and renew, node pool apply and delete.
#include "cli/node/node_pool_commands.h"
#include "cli/framework/spec_file.h"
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
        return fail(in, "Error creating introduction token: {}", sent.error().message());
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
    if (!reply) return fail(in, "Error reading node identity: {}", reply.error().message());
    const auto body = model::json::parse_value(reply->body);
    if (!body) return fail(in, "Error reading node identity: {}", body.error().message());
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
    return reply ? kExitOk : fail(in, "Error renewing node identity: {}", reply.error().message());
}

int node_pool_apply(Invocation& in) {
    model::NodePoolFile file;
    const auto parsed = in.on("json") ? read_spec_file(in, in.args[0], *file.mutable_node_pool())
                                      : read_spec_file(in, in.args[0], file);
    if (!parsed) return fail(in, "Error reading node pool: {}", parsed.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->put("/v1/node/pools", model::json::encode(file.node_pool()));
    if (!reply) return fail(in, "Error applying node pool: {}", reply.error().message());
    in.io.line(fmt::format("Successfully applied node pool {:?}!", file.node_pool().name()));
    return kExitOk;
}

int node_pool_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->erase("/v1/node/pool/" + api::escape_segment(in.args[0]));
    if (!reply) return fail(in, "Error deleting node pool: {}", reply.error().message());
    in.io.line(fmt::format("Successfully deleted node pool {:?}!", in.args[0]));
    return kExitOk;
}

}  // namespace

void add_node_access_verbs(std::vector<Command>& all) {
    all.push_back({.name = "node intro create",
                   .synopsis = "Creates a token that lets a client join a node pool",
                   .usage = "[options]",
                   .description = "Prints the token. Pass it to the client with -client-intro-token, in "
                                  "NOMAD_CLIENT_INTRO_TOKEN, or as intro_token.jwt in its state directory.",
                   .flags = {{"node-name", kText, "The only node name that the token admits. Default: any."},
                             {"node-pool", kText, "The pool to join. Default: default."},
                             {"ttl", kDuration, "How long the token is valid, up to the servers' maximum."},
                             kJson,
                             kTemplate},
                   .run = node_intro_create});
    all.push_back({.name = "node identity get",
                   .synopsis = "Shows the claims of a node's identity",
                   .usage = "[options] <node>",
                   .flags = {kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <node>",
                   .run = node_identity_get});
    all.push_back({.name = "node identity renew",
                   .synopsis = "Renews a node's identity now",
                   .usage = "[options] <node>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <node>",
                   .run = node_identity_renew});
    all.push_back({.name = "node pool apply",
                   .synopsis = "Creates or updates a node pool from a file",
                   .usage = "[options] <path>",
                   .flags = {{"json", kBool, "The file is JSON, as the API takes it, instead of HCL."}},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <path>",
                   .run = node_pool_apply});
    all.push_back({.name = "node pool delete",
                   .synopsis = "Deletes an unused node pool",
                   .usage = "[options] <node-pool>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <node-pool>",
                   .run = node_pool_delete});
}

}  // namespace drover::cli
