// SPDX-License-Identifier: Apache-2.0
// server join, server force-leave, operator gossip keyring.
#include <sys/random.h>

#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/verbs.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

int change_keys(Invocation& in, std::string_view action, std::string_view doing) {
    auto client = make_client(in);
    if (!client) return kExitError;
    in.io.line(std::string(doing));
    std::string body = "{\"Key\":";
    model::json::append_quoted(body, in.args.empty() ? "" : in.args[0]);
    auto reply = client->put(fmt::format("/v1/agent/keyring/{}", action), body + "}");
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "error: {}", value.error().message());
    std::vector<Row> rows = {{"Key"}};
    const auto keys = field(*value, "Keys");
    for (const auto& [key, count] : keys.map_value().fields()) rows.push_back({key});
    std::sort(rows.begin() + 1, rows.end());
    if (action == "list") in.io.line(table(rows));
    return kExitOk;
}

}  // namespace

int server_join(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    for (const auto& address : in.args) query.emplace_back("address", address);
    auto reply = client->put("/v1/agent/join", "", query);
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "Error joining: {}", value.error().message());
    if (const auto error = field(*value, "error").string_value(); !error.empty())
        return fail(in, "Error joining: {}", error);
    in.io.line(fmt::format("Joined {} servers successfully",
                           model::json::encode_value(field(*value, "num_joined"))));
    return kExitOk;
}

int server_force_leave(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query = {{"node", in.args[0]}};
    if (in.on("prune")) query.emplace_back("prune", "true");
    auto reply = client->put("/v1/agent/force-leave", "", query);
    if (!reply) return fail(in, "Error force-leaving server {}: {}", in.args[0], reply.error().message());
    return kExitOk;
}

int gossip_generate(Invocation& in) {
    std::string key(32, '\0');
    if (::getrandom(key.data(), key.size(), 0) != static_cast<ssize_t>(key.size()))
        return fail(in, "The system gives no random bytes");
    in.io.line(base64_encode(key));
    return kExitOk;
}

int gossip_list(Invocation& in) {
    return change_keys(in, "list", "Gathering installed encryption keys...");
}
int gossip_install(Invocation& in) {
    return change_keys(in, "install", "Installing new gossip encryption key...");
}
int gossip_use(Invocation& in) {
    return change_keys(in, "use", "Changing primary gossip encryption key...");
}
int gossip_remove(Invocation& in) {
    return change_keys(in, "remove", "Removing gossip encryption key...");
}

}  // namespace drover::cli
