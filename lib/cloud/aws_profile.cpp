// SPDX-License-Identifier: Apache-2.0
#include "cloud/aws_profile.h"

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

Result<std::string> read_optional_file(const std::string& path) {
    if (!path_exists(path)) return std::string();
    return read_file(path, kCredentialsBytesMax);
}

}  // namespace

void parse_aws_section(std::string_view text, std::string_view section, AwsProfile& profile) {
    if (text.starts_with("\xEF\xBB\xBF")) text.remove_prefix(3);
    bool selected = false;
    size_t parent_indent = std::string::npos;  // of the last setting without a value
    for (const std::string& raw : split(text, '\n')) {
        const std::string_view line = trim(without_comment(raw));
        const size_t equals = line.find('='), indent = raw.find_first_not_of(" \t");
        if (line.starts_with('[')) {
            auto words = split(replace_all(line.substr(1, line.find(']') - 1), "\t", " "), ' ');
            std::erase(words, "");
            selected = join(words, " ") == section;
            parent_indent = std::string::npos;
        } else if (selected && equals != line.npos && indent <= parent_indent) {
            std::string_view value = trim(line.substr(equals + 1));
            parent_indent = value.empty() ? indent : std::string::npos;
            if (value.starts_with('"') && value.find('"', 1) == value.size() - 1)
                value = value.substr(1, value.size() - 2);
            profile[to_lower(trim(line.substr(0, equals)))] = value;
        }
    }
}

Result<AwsProfile> read_aws_profile(const Environment& environment, const std::string& name) {
    const std::string dir = environment.get({"HOME"}) + "/.aws/";
    DROVER_TRY(const auto config, read_optional_file(environment.get({"AWS_CONFIG_FILE"}, dir + "config")));
    DROVER_TRY(const auto keys,
               read_optional_file(environment.get({"AWS_SHARED_CREDENTIALS_FILE"}, dir + "credentials")));
    AwsProfile profile;
    if (name == "default") parse_aws_section(config, name, profile);
    parse_aws_section(config, "profile " + name, profile);
    parse_aws_section(keys, name, profile);
    return profile;
}

}  // namespace drover::cloud
