// SPDX-License-Identifier: Apache-2.0
#include "cloud/aws_profile.h"

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "cloud/limits.h"

namespace drover::cloud {
namespace {

// A comment begins with # or ; at the start of a line or after white space.
std::string_view without_comment(std::string_view line) {
    for (size_t at = line.find_first_of("#;"); at != line.npos; at = line.find_first_of("#;", at + 1))
        if (at == 0 || line[at - 1] == ' ' || line[at - 1] == '\t') return line.substr(0, at);
    return line;
}

// Converts `[ profile  "my team" ]` to `profile my team`.
std::string section_name(std::string_view line) {
    auto words = split(replace_all(line.substr(1, line.find(']') - 1), "\t", " "), ' ');
    std::erase(words, "");
    std::string name = join(words, " ");
    const size_t quote = name.find_first_of("\"'");
    if (quote != std::string::npos && quote + 1 < name.size() && name.back() == name[quote]) {
        name.pop_back();
        name.erase(quote, 1);
    }
    return name;
}

Result<std::string> read_shared_file(const Environment& environment, const std::string& variable,
                                     const std::string& name) {
    const std::string path = environment.get({variable}, environment.get({"HOME"}) + "/.aws/" + name);
    if (!path_exists(path)) return std::string();
    return read_file(path, kCredentialsBytesMax);
}

}  // namespace

bool parse_aws_section(std::string_view text, std::string_view section, AwsProfile& profile) {
    if (text.starts_with("\xEF\xBB\xBF")) text.remove_prefix(3);
    bool selected = false, exists = false;
    std::string parent;  // the last setting without a value
    size_t parent_indent = std::string::npos;
    for (const std::string& raw : split(replace_all(text, "\r", "\n"), '\n')) {
        const std::string_view line = trim(without_comment(raw));
        if (line.starts_with('[')) {
            selected = section_name(line) == section;
            exists = exists || selected;
            parent_indent = std::string::npos;
            continue;
        }
        const size_t delimiter = line.find_first_of("=:"), indent = raw.find_first_not_of(" \t");
        if (!selected || delimiter == std::string_view::npos) continue;
        std::string key = to_lower(trim(line.substr(0, delimiter)));
        std::string_view value = trim(line.substr(delimiter + 1));
        if (indent > parent_indent) {
            key = fmt::format("{}.{}", parent, key);
        } else {
            parent = key.substr(0, kProfileParentBytesMax);
            parent_indent = value.empty() ? indent : std::string::npos;
        }
        if (value.starts_with('"') && value.find('"', 1) == value.size() - 1)
            value = value.substr(1, value.size() - 2);
        profile[key] = value;
    }
    return exists;
}

std::string selected_aws_profile(const Environment& environment, const std::string& fallback) {
    return environment.get({"AWS_PROFILE", "AWS_DEFAULT_PROFILE"}, fallback);
}

Result<std::optional<AwsProfile>> read_aws_profile(const Environment& environment, const std::string& name) {
    DROVER_TRY(const auto config, read_shared_file(environment, "AWS_CONFIG_FILE", "config"));
    DROVER_TRY(const auto keys, read_shared_file(environment, "AWS_SHARED_CREDENTIALS_FILE", "credentials"));
    AwsProfile profile;
    const bool as_default = name == "default" && parse_aws_section(config, name, profile);
    const bool in_config = parse_aws_section(config, "profile " + name, profile);
    const bool in_credentials = parse_aws_section(keys, name, profile);
    if (!as_default && !in_config && !in_credentials) return std::optional<AwsProfile>();
    return std::optional(std::move(profile));
}

Result<AwsProfile> read_aws_services(const Environment& environment, const std::string& name) {
    DROVER_TRY(const auto config, read_shared_file(environment, "AWS_CONFIG_FILE", "config"));
    AwsProfile services;
    if (parse_aws_section(config, "services " + name, services)) return services;
    return make_error(Code::FailedPrecondition,
                      "the AWS profile has services = {0}, but the config file has no [services {0}]",
                      visible(name));
}

}  // namespace drover::cloud
