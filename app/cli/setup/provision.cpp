// SPDX-License-Identifier: Apache-2.0
#include "cli/setup/provision.h"

#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "http/vault.h"

namespace drover::cli {
namespace {

constexpr int64_t kAdminTimeoutNs = kMinute;  // Vault and Consul fetch the JWKS before they respond
constexpr size_t kAdminErrorBytesMax = 1000;
constexpr uint64_t kJwksCaBytesMax = 1u << 20;

Status create_object(const AdminApi& api, const ProvisionedObject& object) {
    DROVER_TRY(const auto body, object.body());
    DROVER_CHECK(api.call("PUT", object.create_path, body));
    return {};
}

Status delete_object(const AdminApi& api, const ProvisionedObject& object) {
    DROVER_TRY(const auto path, object.find());
    if (!path.empty()) DROVER_CHECK(api.call("DELETE", path));
    return {};
}

}  // namespace

AdminApi::AdminApi(agent::IntegrationClient::Options options, std::string hint)
    : options_(std::move(options)), hint_(std::move(hint)) {}

std::string AdminApi::describe() const {
    const auto& socket = options_.http.unix_socket;
    return fmt::format("{} at {}", options_.name, socket.empty() ? options_.url : socket);
}

Result<nlohmann::json> AdminApi::call(const std::string& method, const std::string& path,
                                      const nlohmann::json& body) const {
    http::Request request{.method = method, .headers = options_.headers};
    if (!options_.token.empty()) request.headers.emplace_back(options_.token_header, options_.token);
    if (!body.is_null()) request.body = dump_json(body);
    const auto response =
        http::call_active_server(options_.http, options_.url, "/v1/" + path, request, kAdminTimeoutNs);
    if (!response)
        return Error(response.error())
            .with_message(
                fmt::format("cannot reach {}: {}\n{}", describe(), response.error().message(), hint_));
    if (response->status == 404 && method == "GET") return nlohmann::json();
    if (response->status >= 300) {
        const auto code = agent::classify_response(*response);
        const auto message = options_.error_of ? options_.error_of(response->body) : response->body;
        return make_error(code, "{} /v1/{}: {} returned {}: {}{}", method, path, options_.name,
                          response->status, trim(message).substr(0, kAdminErrorBytesMax),
                          code == Code::PermissionDenied ? "\n" + hint_ : "");
    }
    auto json = try_parse_json(response->body.empty() ? "null" : response->body);
    if (json.is_discarded())
        return make_error(Code::FailedPrecondition, "the response of {} is not JSON\n{}", describe(), hint_);
    return json;
}

Result<int> provision(Invocation& in, const AdminApi& api, std::vector<ProvisionedObject> objects,
                      std::string_view next_steps) {
    if (!in.on("y") && !in.io.in_is_terminal)
        return Error(Code::InvalidArgument, "there is no terminal to ask for confirmation: pass -y");
    const bool destroy = in.on("destroy");
    if (destroy) {
        std::erase_if(objects, [](const auto& object) { return object.deleted_with_parent; });
        std::ranges::reverse(objects);
    }
    const std::string action = destroy ? "delete" : "create";
    std::vector<ProvisionedObject> pending;
    std::string plan = api.describe() + ":";
    for (const auto& object : objects) {
        DROVER_TRY(const auto path, object.find());
        const bool needed = path.empty() != destroy;
        plan += fmt::format("\n  {}  {}",
                            needed    ? action
                            : destroy ? "absent"
                                      : "exists",
                            object.description);
        if (needed) pending.push_back(object);
    }
    in.io.line(plan);
    if (!pending.empty() && !in.on("y"))
        if (const auto code = refusal(in, "Apply these changes?", "Nothing was changed.")) return *code;
    for (const auto& object : pending)
        DROVER_CHECK((destroy ? delete_object(api, object) : create_object(api, object))
                         .context(action + " " + object.description));
    in.io.line(pending.empty() ? "Nothing to do." : "Done.");
    if (!destroy) in.io.line(next_steps);
    return kExitOk;
}

std::vector<Flag> provision_flags() {
    return {{"jwks-url", kText, "The URL from which to fetch the keys that verify workload identities.",
             "http://localhost:4646/.well-known/jwks.json"},
            {"jwks-ca-file", kText, "The CA file that verifies the server at -jwks-url."},
            {"destroy", kBool, "Delete the objects instead of creating them."},
            {"y", kBool, "Do not ask for confirmation."}};
}

Result<std::string> read_jwks_ca(const Invocation& in) {
    if (in.text("jwks-ca-file").empty()) return std::string();
    return read_file(in.text("jwks-ca-file"), kJwksCaBytesMax).context("-jwks-ca-file");
}

std::string string_at(const nlohmann::json& json, std::initializer_list<std::string> keys) {
    const auto* at = &json;
    for (const auto& key : keys) {
        if (!at->contains(key)) return "";
        at = &at->at(key);
    }
    return at->is_string() ? at->get<std::string>() : "";
}

}  // namespace drover::cli
