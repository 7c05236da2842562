// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/registry_auth.h"

#include "base/clock.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/json.h"
#include "base/log.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "drivers/common/command_path.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

constexpr int64_t kHelperNs = 30 * kSecond;
constexpr char kHub[] = "https://index.docker.io/v1/";

std::string host_of(const std::string& name) {
    return name.substr(0, name.find('/'));
}

// Which keys of config.json apply.
enum class AuthKeys : uint8_t { WholeRegistry, WithPaths };

// Returns the best entry of a table in config.json, or null. Like Docker, it accepts any key with the name's
// host. A key for the whole registry is best, and then the longest one that contains the repository.
const json* find_entry(const json& config, const char* table, const std::string& name, AuthKeys keys) {
    const json *entries = member_at(config, table), *best = nullptr;
    if (!entries || !entries->is_object()) return nullptr;
    const std::string registry = host_of(name), repository = name.substr(registry.size()) + "/";
    std::tuple<bool, bool, size_t> best_rank;
    for (const auto& [key, entry] : entries->items()) {
        const size_t scheme = key.find("://");
        const std::string place = key.substr(scheme == std::string::npos ? 0 : scheme + 3),
                          host = host_of(place);
        const bool is_hub = host == "index.docker.io" || host == "registry-1.docker.io";
        if (entry.empty() || (host != registry && !(is_hub && registry == "docker.io"))) continue;
        const std::string path = place.substr(host.size()) + (place.ends_with('/') ? "" : "/");
        const std::tuple rank(key == (registry == "docker.io" ? kHub : registry),
                              path == "/" || path == "/v1/" || path == "/v2/",
                              repository.starts_with(path) ? path.size() : 0);
        if ((keys == AuthKeys::WholeRegistry && !std::get<1>(rank)) || (best && rank <= best_rank)) continue;
        best = &entry;
        best_rank = rank;
    }
    return best;
}

// Returns the first line of a failed helper's output, unless it may be part of a response with a secret.
std::string helper_message(const CommandOutput& answer) {
    constexpr size_t kMessageBytesMax = 200;
    const auto text = trim(answer.output.empty() ? answer.error_output : answer.output);
    if (text.empty() || text.find("Secret") != std::string_view::npos) return "";
    return ": " + visible(text.substr(0, std::min(text.find('\n'), kMessageBytesMax)));
}

Result<Credentials> from_helper(const std::string& helper, const std::string& registry) {
    if (helper.find('/') != std::string::npos)
        return make_error(Code::InvalidArgument, "auth helper \"{}\": expected a name, not a path", helper);
    const std::string program = "docker-credential-" + helper;
    DROVER_TRY(std::string found,
               find_command(program, "/usr/local/bin", "/usr/local/bin", search_path(), {{"/", "/"}}));
    const std::string server = registry == "docker.io" ? kHub : registry;
    const std::string asked = server + "\n";
    DROVER_TRY(auto answer, run_command({found, "get"}, {.timeout_ns = kHelperNs, .input = asked}));
    if (answer.exit_code != 0) {
        // The helpers' way to say "none".
        if (answer.both().find("credentials not found") != std::string::npos) return Credentials();
        return make_error(Code::Unauthenticated, "auth helper {}: exit code {}{}", program, answer.exit_code,
                          helper_message(answer));
    }
    json value = try_parse_json(answer.output);
    Credentials out;
    out.username = text_at(value, "Username");
    out.password = text_at(value, "Secret");
    out.server = server;
    if (out.password.empty())
        return make_error(Code::Unauthenticated, "auth helper {}: the response has no Secret field", program);
    // "<token>" as the name means that the secret is an identity token.
    if (out.username == "<token>") {
        out.identity_token = std::move(out.password);
        out.username.clear();
        out.password.clear();
    }
    return out;
}

Result<Credentials> from_entry(const json& entry, const std::string& registry, const std::string& path) {
    Credentials out;
    out.server = registry == "docker.io" ? kHub : registry;
    out.identity_token = text_at(entry, "identitytoken");
    out.registry_token = text_at(entry, "registrytoken");
    out.email = text_at(entry, "email");
    out.username = text_at(entry, "username");
    out.password = text_at(entry, "password");
    if (std::string packed = text_at(entry, "auth"); !packed.empty()) {
        auto plain = base64_decode(packed);
        size_t colon = plain ? plain->find(':') : std::string::npos;
        if (colon == std::string::npos)
            return make_error(Code::InvalidArgument,
                              "auth config {}: auths: {}: auth is not base64 of user:password", path,
                              registry);
        out.username = plain->substr(0, colon);
        out.password = plain->substr(colon + 1);
    }
    return out;
}

Result<Credentials> from_config(const std::string& path, const std::string& name, AuthKeys keys) {
    const std::string registry = host_of(name);
    auto text = read_file(path, 1 << 20);
    if (!text) return std::move(text).error().context("auth config");
    json config = try_parse_json(*text);
    if (!config.is_object())
        return make_error(Code::InvalidArgument, "auth config {}: is not a JSON object", path);
    if (const json* helper = find_entry(config, "credHelpers", name, keys);
        helper && helper->is_string() && *helper != "")
        return from_helper(helper->get<std::string>(), registry);
    if (const json* entry = find_entry(config, "auths", name, keys); entry && entry->is_object())
        return from_entry(*entry, registry, path);
    if (std::string store = text_at(config, "credsStore"); !store.empty() && keys == AuthKeys::WholeRegistry)
        return from_helper(store, registry);
    return Credentials();
}

Result<Credentials> for_whole_registry(const std::string& name, const sdk::ImageSettings& plugin) {
    if (!plugin.auth_config.empty()) {
        DROVER_TRY(Credentials found, from_config(plugin.auth_config, name, AuthKeys::WholeRegistry));
        if (!found.empty()) return found;
    }
    if (!plugin.auth_helper.empty()) return from_helper(plugin.auth_helper, host_of(name));
    return Credentials();
}

}  // namespace

Result<Credentials> find_credentials(const std::string& name, const sdk::ImageRequest& task,
                                     const sdk::ImageSettings& plugin) {
    const std::string registry = host_of(name);
    if (task.auth && !task.auth->username.empty()) {
        return Credentials{.username = task.auth->username,
                           .password = task.auth->password,
                           .email = task.auth->email,
                           .server = task.auth->server_address.empty() ? registry : task.auth->server_address,
                           .identity_token = ""};
    }
    auto found = for_whole_registry(name, plugin);
    if ((found && !found->empty()) || plugin.auth_config.empty()) return found;
    // A key with a path must not hide a helper's credentials.
    auto by_path = from_config(plugin.auth_config, name, AuthKeys::WithPaths);
    return by_path && !by_path->empty() ? by_path : found;
}

std::string auth_header(const Credentials& credentials) {
    if (credentials.empty()) return "";
    json value{{"serveraddress", credentials.server}};
    if (!credentials.registry_token.empty()) value["registrytoken"] = credentials.registry_token;
    if (!credentials.identity_token.empty()) {
        value["identitytoken"] = credentials.identity_token;
    } else {
        value["username"] = credentials.username;
        value["password"] = credentials.password;
        if (!credentials.email.empty()) value["email"] = credentials.email;
    }
    std::string text = base64_encode(dump_json(value));
    return replace_all(replace_all(text, "+", "-"), "/", "_");  // the URL's alphabet
}

FindCredentials with_mirror_credentials(std::string registry, Credentials credentials,
                                        const sdk::ImageSettings& plugin) {
    return [registry = std::move(registry), credentials = std::move(credentials),
            plugin](const std::string& repository) {
        const std::string host = host_of(repository);
        if (host == registry) return credentials;
        const auto found = find_credentials(repository, sdk::ImageRequest(), plugin);
        // A helper for one cloud's registries fails for every other host.
        if (!found)
            log::warn("images", "no credentials for a mirror, pulling anonymously",
                      {{"mirror", host}, {"error", found.error().message()}});
        return found.value_or(Credentials());
    };
}

std::string auth_file(const std::map<std::string, Credentials>& logins) {
    json file;
    for (const auto& [repository, credentials] : logins)
        if (!credentials.empty())
            file["auths"][repository] = {
                {"auth", base64_encode(credentials.username + ":" + credentials.password)},
                {"identitytoken", credentials.identity_token}};
    return file.is_null() ? "" : dump_json(file);
}

}  // namespace drover::drivers
