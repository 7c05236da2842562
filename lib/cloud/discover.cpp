// SPDX-License-Identifier: Apache-2.0
#include "cloud/discover.h"

#include <algorithm>
#include <set>

#include "base/escape.h"
#include "base/ip_address.h"
#include "base/strings.h"
#include "cloud/limits.h"
#include "cloud/providers.h"

namespace drover::cloud {
namespace {

constexpr std::string_view kSpaces = " \t\r\n";

struct Provider {
    std::string_view name;
    Status (*validate)(const DiscoverQuery&);
    Result<Addresses> (*discover)(const DiscoverQuery&, const Session&);
};
constexpr Provider kProviders[] = {
    {"aws", validate_aws, discover_aws},
    {"azure", validate_azure, discover_azure},
    {"gce", validate_gce, discover_gce},
};

// The arguments that may be shown. Any other could be a secret, perhaps of an unsupported provider.
constexpr std::string_view kPublicKeys[] = {"addr_type",      "credentials_file", "environment", "label_key",
                                            "label_value",    "project_name",     "provider",    "region",
                                            "resource_group", "service",          "tag_key",     "tag_name",
                                            "tag_value",      "vm_scale_set",     "zone_pattern"};

Result<const Provider*> validated_provider(const DiscoverQuery& query) {
    const auto* found = std::ranges::find(kProviders, query.provider, &Provider::name);
    if (found == std::end(kProviders))
        return make_error(Code::InvalidArgument,
                          "provider is \"{}\", expected aws, azure or gce; use exec= for other clouds",
                          visible(query.provider));
    DROVER_CHECK(found->validate(query).context("provider=" + query.provider));
    return found;
}

// Removes a word from the front of `rest`. The word is in double quotes, or ends before one of `delimiters`.
Result<std::string> take_word(std::string_view& rest, std::string_view delimiters) {
    std::string word;
    if (!rest.starts_with('"')) {
        word = rest.substr(0, rest.find_first_of(delimiters));
        rest.remove_prefix(word.size());
        return word;
    }
    for (size_t at = 1; at < rest.size(); ++at) {
        if (rest[at] == '"') {
            rest.remove_prefix(at + 1);
            return word;
        }
        if (rest[at] == '\\' && (++at == rest.size() || (rest[at] != '"' && rest[at] != '\\')))
            return make_error(Code::InvalidArgument, "expected a quote or a backslash after a backslash");
        word += rest[at];
    }
    return make_error(Code::InvalidArgument, "expected a closing quote");
}

// Errors give a position instead of the text, which may be part of a secret.
Result<Parameters> split_arguments(std::string_view text) {
    if (text.size() > kQueryBytesMax)
        return make_error(Code::InvalidArgument, "the entry is longer than {} bytes", kQueryBytesMax);
    Parameters arguments;
    for (std::string_view rest = trim(text); !rest.empty(); rest = trim(rest)) {
        const std::string place = fmt::format("argument {}", arguments.size() + 1);
        DROVER_TRY(std::string key, take_word(rest, std::string(kSpaces) + "=").context(place));
        rest = trim(rest);
        if (key.empty() || !rest.starts_with('='))
            return make_error(Code::InvalidArgument, "{}: expected KEY=VALUE; quote values that have spaces",
                              place);
        rest.remove_prefix(1);
        // Allow "key = value", but do not mistake the next argument for a missing value.
        const std::string_view next = trim(rest);
        if (next.starts_with('"') || next.substr(0, next.find_first_of(kSpaces)).find('=') == next.npos)
            rest = next;
        DROVER_TRY(std::string value, take_word(rest, kSpaces).context(place));
        arguments.emplace_back(std::move(key), std::move(value));
    }
    return arguments;
}

}  // namespace

std::string DiscoverQuery::get(const std::string& key, const std::string& fallback) const {
    const auto found = arguments.find(key);
    return found == arguments.end() || found->second.empty() ? fallback : found->second;
}

bool is_discover_query(std::string_view text) {
    return !trim(text).starts_with("exec=") && text.find("provider=") != text.npos;
}

Result<DiscoverQuery> parse_discover_query(std::string_view text) {
    DROVER_TRY(const Parameters arguments, split_arguments(text));
    DiscoverQuery query;
    for (const auto& [key, value] : arguments)
        if (!query.arguments.emplace(key, value).second)
            return make_error(Code::InvalidArgument, "{} is set twice", visible(key));
    query.provider = query.get("provider");
    DROVER_CHECK(validated_provider(query));
    return query;
}

std::string redact_discover_query(std::string_view text) {
    if (!is_discover_query(text)) return std::string(text);
    const auto arguments = split_arguments(text);
    if (!arguments) return "provider=<redacted>";
    std::vector<std::string> words;
    for (const auto& [key, value] : *arguments)
        words.push_back(
            visible(key + "=" + (std::ranges::count(kPublicKeys, key) > 0 ? value : "<redacted>")));
    return join(words, " ");
}

Result<Addresses> discover(const DiscoverQuery& query, const Session& session) {
    DROVER_TRY(const Provider* provider, validated_provider(query));
    DROVER_TRY(const Addresses found, provider->discover(query, session));
    std::set<std::string> unique(found.begin(), found.end());
    unique.erase("");
    for (const std::string& address : unique)
        if (!is_ip_address(address))
            return make_error(Code::DataLoss, "the API returned \"{}\", expected an IP address",
                              visible(address.substr(0, kErrorBytesMax)));
    return Addresses(unique.begin(), unique.end());
}

Result<Addresses> discover(const DiscoverQuery& query, http::Canceller& canceller) {
    const Environment environment = Environment::of_process();
    return discover(query, Session(environment, canceller));
}

}  // namespace drover::cloud
