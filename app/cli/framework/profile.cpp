// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/profile.h"

#include <pwd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "cli/framework/known_servers.h"
#include "cli/framework/own_task.h"
#include "http/client.h"
#include "model/json/json.h"
#include "proto/model/value.pb.h"

namespace drover::cli {
namespace {

constexpr uint64_t kProfileBytesMax = 64u << 10;
constexpr std::pair<const char*, std::string Profile::*> kProfileKeys[] = {
    {"Address", &Profile::address},
    {"CACert", &Profile::ca_file},
    {"TLSServerName", &Profile::tls_server_name},
    {"Token", &Profile::token},
};

Result<Profile> parse_profile(std::string_view text) {
    if (constexpr std::string_view kBom = "\xEF\xBB\xBF"; text.starts_with(kBom))
        text.remove_prefix(kBom.size());
    DROVER_TRY(auto value, model::json::parse_value(text));
    auto& fields = *value.mutable_map_value()->mutable_fields();
    Profile profile;
    for (const auto& [key, member] : kProfileKeys) profile.*member = fields[key].string_value();
    for (const auto& server : fields["Servers"].list_value().values())
        profile.servers.push_back(server.string_value());
    if (profile.address.empty())
        return Error(Code::InvalidArgument, "expected an object with an \"Address\"");
    return profile;
}

bool is_same_origin(const std::string& a, const std::string& b) {
    const auto first = http::parse_url(a), second = http::parse_url(b);
    return first && second && first->origin() == second->origin();
}

std::string user_directory(const char* variable, const char* below_home) {
    if (const char* base = std::getenv(variable); base && *base == '/') return join_path(base, "drover");
    if (const char* home = std::getenv("HOME"); home && *home == '/') return join_path(home, below_home);
    const passwd* user = ::getpwuid(::geteuid());  // provisioning tools often run without HOME
    return user ? join_path(user->pw_dir, below_home) : "";
}

KnownServers known_servers(const Profile& profile) {
    return KnownServers(profile.address + "\n" + profile.ca_file);
}

// Returns no origins unless all addresses are valid and use HTTPS.
std::vector<std::string> tls_origins(const std::string& addresses) {
    auto origins = api::parse_address_list(addresses).value_or(std::vector<std::string>());
    if (!origins.empty() && !origins.front().starts_with("https://")) origins.clear();
    return origins;
}

// Returns true if one of the addresses in `options` is a server of the profile's cluster. TLS then checks
// each connection to any of them. A user who chooses what to trust does not mean the profile's cluster.
bool names_cluster_server(const api::ClientOptions& options, const Profile& profile) {
    constexpr int64_t kHandshakeTimeoutNs = 5 * kSecond;
    auto tls = options.tls;
    if (tls.skip_verify || !tls.ca_file.empty() || !tls.ca_dir.empty() || !tls.server_name.empty())
        return false;
    tls.ca_file = profile.ca_file;
    tls.server_name = server_certificate_name(profile);
    if (tls.server_name.empty()) return false;
    const auto origins = tls_origins(options.address);
    auto known = known_servers(profile).load();
    known.insert(known.end(), profile.servers.begin(), profile.servers.end());
    if (std::ranges::find_first_of(origins, known) != origins.end()) return true;
    const http::Client client({.tls = tls, .proxy = options.proxy, .connect_ns = kHandshakeTimeoutNs});
    return std::ranges::any_of(origins, [&](const auto& origin) { return client.dial(origin).has_value(); });
}

// Returns null unless TLS accepts only the cluster's servers. The local agent of a client machine has another
// name in its certificate, and fails over by itself.
std::shared_ptr<api::ServerPool> open_profile_pool(const http::TlsOptions& tls, const Profile& profile) {
    const bool accepts_only_servers = !tls.skip_verify && tls.ca_dir.empty() &&
                                      tls.ca_file == profile.ca_file && !tls.server_name.empty() &&
                                      tls.server_name == server_certificate_name(profile);
    auto origins = tls_origins(profile.address);
    if (!accepts_only_servers || origins.empty()) return nullptr;
    for (const auto& server : profile.servers)
        for (auto& origin : tls_origins(server)) origins.push_back(std::move(origin));
    return known_servers(profile).open_pool(std::move(origins), true);
}

Status fill_from_profile(api::ClientOptions& options) {
    const auto loaded = load_profile();
    if (!loaded && options.address.empty()) return loaded.error();
    if (!loaded || !*loaded) return {};
    const Profile& profile = **loaded;
    const bool has_address = !options.address.empty();
    if (!has_address || is_same_origin(options.address, profile.address))
        options.address = profile.address;
    else if (names_cluster_server(options, profile))
        options.tls.server_name = server_certificate_name(profile);
    else
        return {};
    // In a run, NOMAD_TOKEN is the task's identity, which the user has not chosen. Scripts under `submit
    // -nodes` rely on it, however.
    const auto is_set = [](const char* name) { return !environment_variable(name).empty(); };
    const bool has_task_token = !has_address && !profile.token.empty() && is_set("DROVER_INIT") &&
                                is_set("NOMAD_UNIX_ADDR") && !is_set("DROVER_TOKEN") &&
                                (is_set("SLURM_JOB_ID") || !is_set("DROVER_GANG_SIZE"));
    if (options.token.empty() || has_task_token) options.token = profile.token;
    if (options.tls.ca_file.empty() && options.tls.ca_dir.empty()) {
        if (!profile.ca_file.empty() && ::access(profile.ca_file.c_str(), F_OK) != 0 && errno == ENOENT)
            return make_error(
                Code::FailedPrecondition,
                "the CLI profile {} names the CA certificate {}, which does not exist; delete the "
                "profile, or run `drover cluster connect ADDRESS FINGERPRINT`",
                profile_path(), profile.ca_file);
        options.tls.ca_file = profile.ca_file;
    }
    if (options.tls.server_name.empty()) options.tls.server_name = profile.tls_server_name;
    if (!has_address) options.servers = open_profile_pool(options.tls, profile);
    return {};
}

}  // namespace

std::string profile_directory() {
    return user_directory("XDG_CONFIG_HOME", ".config/drover");
}

std::string cache_directory() {
    return user_directory("XDG_CACHE_HOME", ".cache/drover");
}

std::string profile_path() {
    const auto directory = profile_directory();
    return directory.empty() ? "" : join_path(directory, "profile.json");
}

Result<std::optional<Profile>> load_profile() {
    const auto path = profile_path();
    if (::access(path.c_str(), R_OK) != 0) return std::optional<Profile>();  // HOME may be another user's
    DROVER_TRY(const auto text, read_file(path, kProfileBytesMax));
    auto profile = parse_profile(text);
    if (!profile)
        return make_error(Code::InvalidArgument, "{}: {}; delete the file or run `drover cluster connect`",
                          path, profile.error().message());
    return std::optional(std::move(*profile));
}

std::string profile_address() {
    return load_profile().value_or(std::nullopt).value_or(Profile()).address;
}

Status save_profile(const Profile& profile) {
    const auto path = profile_path();
    if (path.empty()) return Error(Code::FailedPrecondition, "there is no home directory: set HOME");
    DROVER_CHECK(make_dirs(profile_directory()));
    if (const auto old = read_file(path, kProfileBytesMax))
        if (const auto parsed = parse_profile(*old); !parsed || parsed->token != profile.token)
            DROVER_CHECK(write_file_durable(path + ".previous", *old));
    model::MapValue object;
    for (const auto& [key, member] : kProfileKeys)
        (*object.mutable_fields())[key].set_string_value(profile.*member);
    for (const auto& server : profile.servers)
        (*object.mutable_fields())["Servers"].mutable_list_value()->add_values()->set_string_value(server);
    DROVER_CHECK(write_file_durable(path, model::json::encode_value(object, 2) + "\n"));
    known_servers(profile).save({});  // the next command begins with the address that the user has chosen
    return {};
}

std::string server_certificate_name(const Profile& profile) {
    const auto& name = profile.tls_server_name;
    const bool names_role = name.starts_with("server.") || name.starts_with("client.");
    if (profile.ca_file.empty() || !names_role) return "";
    return "server" + name.substr(name.find('.'));
}

Status apply_profile(api::ClientOptions& options) {
    DROVER_CHECK(fill_from_profile(options));
    if (options.servers || !api::is_address_list(options.address)) return {};
    DROVER_TRY(auto origins, api::parse_address_list(options.address));
    options.servers = KnownServers(options.address).open_pool(std::move(origins), false);
    return {};
}

}  // namespace drover::cli
