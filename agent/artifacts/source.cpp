// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/source.h"

#include <set>

#include "base/escape.h"
#include "base/strings.h"
#include "cloud/aws_settings.h"

namespace drover::agent {
namespace {

constexpr size_t kSourceBytesMax = 64u << 10;
constexpr std::string_view kUrlCharacters = "-._~";

// File extensions, longest first. They are also the values of the `archive` option.
constexpr std::pair<std::string_view, const char*> kFormats[] = {
    {"tar.gz", "tar"}, {"tar.bz2", "tar"}, {"tar.xz", "tar"}, {"tar.zst", "tar"}, {"tgz", "tar"},
    {"tbz2", "tar"},   {"txz", "tar"},     {"tzst", "tar"},   {"tar", "tar"},     {"zip", "zip"},
    {"gz", "raw"},     {"bz2", "raw"},     {"xz", "raw"},     {"zst", "raw"}};

using Parameters = std::map<std::string, std::string>;

Error unsupported(std::string_view what) {
    return make_error(
        Code::InvalidArgument,
        "{}: expected an address that begins with http://, https://, s3://, git::, s3:: or gcs::", what);
}

// Unescapes a path segment. Returns an empty string unless it is a safe file name.
std::string file_name(std::string_view part) {
    const auto name = percent_decode(part);
    const bool usable = name && !name->empty() && *name != "." && *name != ".." &&
                        name->find('/') == std::string::npos && name->find('\0') == std::string::npos;
    return usable ? *name : std::string();
}

// Expands "github.com/user/project/a/b" to a Git URL with the subdirectory "a/b".
std::string hosted(std::string_view address) {
    const auto parts = split(address, '/');
    if (parts.size() < 3) return {};
    std::string url = fmt::format("https://{}/{}/{}", parts[0], parts[1], parts[2]);
    if (!ends_with(url, ".git")) url += ".git";
    std::vector<std::string> folder(parts.begin() + 3, parts.end());
    std::erase(folder, "");
    return folder.empty() ? url : url + "//" + join(folder, "/");
}

// Expands a shorthand source that has no scheme, and sets `getter` to the detected "git", "s3" or "gcs".
Result<std::string> with_scheme(const std::string& address, std::string& getter) {
    const size_t slash = address.find('/'), colon = address.find(':'), at = address.find('@');
    const std::string host = to_lower(std::string_view(address).substr(0, slash));
    if (host == "github.com" || host == "gitlab.com" || host == "bitbucket.org") {
        const std::string url = hosted(address);
        if (url.empty()) return make_error(Code::InvalidArgument, "expected {}/USER/PROJECT", host);
        getter = "git";
        return url;
    }
    // scp-style address: "git@host:path".
    if (at != std::string::npos && colon != std::string::npos && at < colon && colon < slash) {
        getter = "git";
        const size_t path = address.find_first_not_of('/', colon + 1);
        if (path == std::string::npos) return make_error(Code::InvalidArgument, "expected USER@HOST:PATH");
        return fmt::format("ssh://{}/{}", address.substr(0, colon), address.substr(path));
    }
    if (host.find("amazonaws.com") != std::string::npos || cloud::strip_aws_domain(host)) {
        getter = "s3";
        return "https://" + address;
    }
    if (host.ends_with(".googleapis.com")) {
        getter = "gcs";
        return "https://" + address;
    }
    return unsupported("local paths are not supported");
}

// Moves the known parameters to `into`, and returns the rest of the query string.
std::string take_parameters(std::string_view query, const std::set<std::string_view>& known,
                            Parameters& into) {
    std::vector<std::string> left;
    for (const std::string& pair : split(query, '&')) {
        if (pair.empty()) continue;
        const size_t equals = std::min(pair.find('='), pair.size());
        const std::string name = percent_decode(pair.substr(0, equals)).value_or("");
        if (!known.contains(name)) {
            left.push_back(pair);
            continue;
        }
        std::string value = pair.substr(std::min(equals + 1, pair.size()));
        into[name] = percent_decode(replace_all(value, "+", "%20")).value_or(value);
    }
    return join(left, "&");
}

const std::set<std::string_view>& known_parameters(Source::Kind kind) {
    static const std::set<std::string_view> http{"archive", "checksum", "filename"},
        git{"archive", "checksum", "filename", "ref", "depth", "sshkey"},
        gcs{"archive", "checksum", "filename", "google_credentials"},
        s3{"archive",
           "checksum",
           "filename",
           "region",
           "version",
           "aws_access_key_id",
           "aws_access_key_secret",
           "aws_access_token",
           "aws_profile"};
    if (kind == Source::Kind::Gcs) return gcs;
    return kind == Source::Kind::Git ? git : kind == Source::Kind::S3 ? s3 : http;
}

// An unknown value of the `archive` option, such as "false", disables unpacking.
std::string format_of(const std::string& path, const Parameters& parameters) {
    const auto asked = parameters.find("archive");
    for (const auto& [ending, format] : kFormats)
        if (asked != parameters.end() ? asked->second == ending : ends_with(path, fmt::format(".{}", ending)))
            return format;
    return {};
}

Status check_folder(const std::string& folder) {
    for (const auto& part : split(folder, '/'))
        if (part == "..")
            return make_error(Code::InvalidArgument, "folder \"{}\": \"..\" is not allowed", folder);
    return {};
}

Result<Source::Kind> kind_of(const std::string& getter, const std::string& scheme) {
    const bool web = scheme == "http" || scheme == "https";
    if (getter == "git" || (getter.empty() && (scheme == "ssh" || scheme == "git"))) {
        if (web || scheme == "ssh" || scheme == "git") return Source::Kind::Git;
        return unsupported(fmt::format("git over {}:// is not allowed", scheme));
    }
    if (!web) return unsupported(fmt::format("{}:// is not supported", scheme));
    if (getter == "gcs") return Source::Kind::Gcs;
    if (getter == "s3") return Source::Kind::S3;
    if (getter.empty() || getter == "http" || getter == "https") return Source::Kind::Http;
    return unsupported(getter + ":: is not supported");
}

// Detects a password with an unescaped "/", "?" or "#", whose start would be read as the port.
bool has_unescaped_password(std::string_view text) {
    const size_t scheme = text.find("://");
    if (scheme == text.npos || scheme > text.find('?')) return false;
    text.remove_prefix(scheme + 3);
    std::string_view host = text.substr(0, text.find_first_of("/?#"));
    if (text.find('@', host.size()) == text.npos) return false;
    host.remove_prefix(host.rfind('@') + 1);
    const size_t colon = host.rfind(':');
    return colon != host.npos && !host.ends_with(']') && !host.ends_with('}') &&
           !parse_uint(host.substr(colon + 1));
}

}  // namespace

std::string display_source(const std::string& text) {
    std::string shown = text;
    const size_t scheme = text.find("://"), begin = scheme + 3;
    if (has_unescaped_password(text)) shown.erase(begin, text.rfind('@') + 1 - begin);
    shown = shown.substr(0, shown.find('?'));
    if (scheme == std::string::npos || begin > shown.size()) return shown;
    const size_t at = shown.rfind('@', shown.find('/', begin));
    if (at != std::string::npos && at > scheme) shown.erase(begin, at + 1 - begin);
    return shown;
}

Result<Source> parse_source(const std::string& text, const Parameters& options) {
    if (text.size() > kSourceBytesMax)
        return make_error(Code::InvalidArgument, "it is longer than {} bytes", kSourceBytesMax);
    if (has_unescaped_password(text))
        return make_error(Code::InvalidArgument,
                          "the URL has an invalid port, or a password that must be percent-encoded");
    std::string address(trim(text)), getter;
    const size_t colons = address.find("::");
    if (colons != std::string::npos && address.find_first_of(":/?@") == colons) {
        getter = to_lower(std::string_view(address).substr(0, colons));
        address.erase(0, colons + 2);
    }
    std::string query;
    if (const size_t mark = address.find('?'); mark != std::string::npos) {
        query = address.substr(mark + 1);
        address.erase(mark);
    }
    if (address.find("://") == std::string::npos) {
        DROVER_TRY(address, with_scheme(address, getter));
    }
    if (to_lower(address).starts_with("s3://") && (getter.empty() || getter == "s3")) {
        getter = "s3";
        address.replace(0, 2, "https");
    }

    Source source;
    const size_t scheme = address.find("://");
    DROVER_TRY(source.kind, kind_of(getter, to_lower(std::string_view(address).substr(0, scheme))));
    std::string& tail = query.empty() ? address : query;
    if (const size_t mark = tail.find('#'); source.kind == Source::Kind::Gcs && mark != tail.npos) {
        source.parameters["generation"] = tail.substr(mark + 1);
        tail.erase(mark);
    }
    if (const size_t folder = address.find("//", scheme + 3); folder != std::string::npos) {
        source.folder = trim(address.substr(folder + 2));
        address.erase(folder);
        DROVER_CHECK(check_folder(source.folder));
    }
    const auto& known = known_parameters(source.kind);
    std::string left = take_parameters(query, known, source.parameters);
    for (const auto& [name, value] : options) {
        if (known.contains(name))
            source.parameters[name] = value;
        else
            left += fmt::format("{}{}={}", left.empty() ? "" : "&", percent_encode(name, kUrlCharacters),
                                percent_encode(value, kUrlCharacters));
    }
    const size_t path = address.find('/', scheme + 3);
    const std::string last = path == std::string::npos ? "" : address.substr(address.rfind('/') + 1);
    source.name = file_name(last);
    if (const std::string wanted = source.parameter("filename"); !wanted.empty()) {
        if (file_name(percent_encode(wanted, "")).empty())
            return make_error(Code::InvalidArgument, "filename \"{}\" is not a valid file name", wanted);
        source.name = wanted;
    }
    if (source.kind != Source::Kind::Git) source.format = format_of(last, source.parameters);
    source.checksum = source.parameter("checksum");
    for (const char* done : {"archive", "checksum", "filename"}) source.parameters.erase(done);
    source.url = left.empty() ? address : address + "?" + left;
    return source;
}

}  // namespace drover::agent
