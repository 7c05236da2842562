// SPDX-License-Identifier: Apache-2.0
// The `operator root keyring` commands.
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kKeys = "/v1/operator/keyring/keys";

int show_keys(Invocation& in, std::vector<model::RootKeyMeta> keys) {
    std::sort(keys.begin(), keys.end(),
              [](const auto& a, const auto& b) { return a.create_time() > b.create_time(); });
    std::vector<Row> rows = {{"Key", "State", "Create Time", "Publish Time"}};
    for (const auto& key : keys)
        rows.push_back({limit_id(key.key_id(), id_length(in)), key.state(), format_time(key.create_time()),
                        key.publish_time() == 0 ? "" : format_time(key.publish_time())});
    in.io.line(rows.size() == 1 ? "No root keys: the first key is created with the first variable"
                                : table(rows));
    return kExitOk;
}

int keyring_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto keys = get_list<model::RootKeyMeta>(*client, kKeys);
    if (!keys) return fail(in, "Error listing the root keys: {}", keys.error());
    return show_keys(in, std::move(*keys));
}

int keyring_rotate(Invocation& in) {
    const auto ahead = in.number("prepublish");
    if (in.given("prepublish") && (in.on("now") || in.on("full") || ahead <= 0))
        return usage_error(
            in, "-prepublish requires a positive duration, and cannot be combined with -now or -full");
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (in.on("full")) query.emplace_back("full", "true");
    if (ahead > 0) query.emplace_back("publish_time", std::to_string(in.io.clock() + ahead));
    auto reply = client->put("/v1/operator/keyring/rotate", "", query);
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    model::RootKeyMeta key;
    auto decoded = value ? model::json::decode(model::json::encode_value(field(*value, "Key")), key)
                         : Status(value.error());
    if (!decoded) return fail(in, "Error rotating the root key: {}", decoded.error());
    return show_keys(in, {key});
}

int keyring_remove(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto keys = get_list<model::RootKeyMeta>(*client, kKeys);
    if (!keys) return fail(in, "Error listing the root keys: {}", keys.error());
    if (!id_query(in, in.args[0])) return kExitError;
    std::erase_if(*keys, [&](const auto& key) { return !id_begins_with(key.key_id(), in.args[0]); });
    if (keys->size() != 1)
        return fail(
            in, "Found {} root keys with ID prefix {}, expected one: see `drover operator root keyring list`",
            keys->size(), quoted(in.args[0]));
    const auto& id = (*keys)[0].key_id();
    api::QueryParams query;
    if (in.on("force")) query.emplace_back("force", "true");
    auto reply = client->erase("/v1/operator/keyring/key/" + id, query);
    if (!reply) return fail(in, "Error removing the root key: {}", reply.error());
    in.io.line(fmt::format("Root key {} removed", id));
    return kExitOk;
}

}  // namespace

std::vector<Command> keyring_commands() {
    return {
        {.name = "operator root keyring list",
         .synopsis = "Lists the root keys",
         .usage = "[options]",
         .flags = {kVerbose},
         .run = keyring_list},
        {.name = "operator root keyring rotate",
         .synopsis = "Creates a new active root key",
         .usage = "[options]",
         .flags = {{"full", kBool, "Also re-encrypt existing variables with the new key, in the background."},
                   {"now", kBool, "Activate the new key immediately. This is the default."},
                   {"prepublish", kDuration, "Activate the new key after this delay."},
                   kVerbose},
         .run = keyring_rotate},
        {.name = "operator root keyring remove",
         .synopsis = "Removes an unused root key",
         .usage = "[options] <key ID>",
         .flags = {{"force", kBool,
                    "Remove the key even if variables need it, which makes them unreadable."}},
         .args = one_argument("<key ID>"),
         .run = keyring_remove},
    };
}

}  // namespace drover::cli
