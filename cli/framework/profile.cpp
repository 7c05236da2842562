// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/profile.h"

#include <pwd.h>
#include <unistd.h>

#include "base/files.h"
#include "cli/framework/own_task.h"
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
    if (profile.address.empty())
        return Error(Code::InvalidArgument, "expected an object with an \"Address\"");
    return profile;
}

bool is_same_origin(const std::string& a, const std::string& b) {
    const auto first = http::parse_url(a), second = http::parse_url(b);
    return first && second && first->origin() == second->origin();
}

}  // namespace

std::string profile_directory() {
    if (const char* base = std::getenv("XDG_CONFIG_HOME"); base && *base == '/')
        return join_path(base, "drover");
    if (const char* home = std::getenv("HOME"); home && *home == '/')
        return join_path(home, ".config/drover");
    const passwd* user = ::getpwuid(::geteuid());  // provisioning tools often run without HOME
    return user ? join_path(user->pw_dir, ".config/drover") : "";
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
    return write_file_durable(path, model::json::encode_value(object, 2) + "\n");
}

Status apply_profile(api::ClientOptions& options) {
    const auto loaded = load_profile();
    if (!loaded && options.address.empty()) return loaded.error();
    if (!loaded || !*loaded) return {};
    const Profile& profile = **loaded;
    if (!options.address.empty() && !is_same_origin(options.address, profile.address)) return {};
    // In a run, NOMAD_TOKEN is the task's identity, which the user has not chosen. Scripts under `submit
    // -nodes` rely on it, however.
    const auto is_set = [](const char* name) { return !environment_variable(name).empty(); };
    const bool has_task_token = options.address.empty() && !profile.token.empty() && is_set("DROVER_INIT") &&
                                is_set("NOMAD_UNIX_ADDR") && !is_set("DROVER_TOKEN") &&
                                (is_set("SLURM_JOB_ID") || !is_set("DROVER_GANG_SIZE"));
    options.address = profile.address;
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
    return {};
}

}  // namespace drover::cli
