// SPDX-License-Identifier: Apache-2.0
// sprig's path and URL functions.
#include <fmt/format.h>

#include "base/escape.h"
#include "base/strings.h"
#include "template/budget.h"
#include "template/functions.h"
#include "template/print.h"
#include "template/text.h"

namespace drover::templates {
namespace {

std::string clean(const std::string& path) {
    if (path.empty()) return ".";
    const bool rooted = path[0] == '/';
    std::vector<std::string> parts;
    for (auto& part : split_text(path, "/")) {
        if (part.empty() || part == ".") continue;
        if (part == ".." && !parts.empty() && parts.back() != "..")
            parts.pop_back();
        else if (part != ".." || !rooted)
            parts.push_back(std::move(part));
    }
    const auto text = (rooted ? "/" : "") + join(parts, "/");
    return text.empty() ? "." : text;
}

std::string base(std::string path) {
    if (path.empty()) return ".";
    while (path.size() > 1 && path.back() == '/') path.pop_back();
    return path == "/" ? path : path.substr(path.rfind('/') + 1);
}

std::string directory(const std::string& path) {
    return clean(path.substr(0, path.rfind('/') + 1));
}

std::string extension(const std::string& path) {
    const auto name = path.substr(path.rfind('/') + 1);
    const auto dot = name.rfind('.');
    return dot == name.npos ? "" : name.substr(dot);
}

Value url_parse(Call& c) {
    auto rest = c.text(0);
    std::map<std::string, std::string> parts;
    auto cut_behind = [&](char sign, const char* name) {
        const auto at = rest.find(sign);
        if (at == rest.npos) return;
        parts[name] = rest.substr(at + 1);
        rest.resize(at);
    };
    cut_behind('#', "fragment");
    const auto colon = rest.find(':');
    const bool scheme = colon != rest.npos && colon > 0 &&
                        std::isalpha(static_cast<unsigned char>(rest[0])) && rest.find_first_of("/?") > colon;
    if (scheme) {
        parts["scheme"] = to_lower(rest.substr(0, colon));
        rest.erase(0, colon + 1);
    } else if (colon == 0) {
        throw Failure{
            fmt::format("unable to parse url: parse {}: missing protocol scheme", go_quoted(c.text(0)))};
    }
    cut_behind('?', "query");
    if (scheme && !rest.empty() && rest[0] != '/') {
        parts["opaque"] = std::exchange(rest, "");
    } else if (starts_with(rest, "//")) {
        const auto end = std::min(rest.find('/', 2), rest.size());
        auto host = rest.substr(2, end - 2);
        rest.erase(0, end);
        const auto at = host.rfind('@');
        if (at != host.npos) {
            parts["userinfo"] = host.substr(0, at);
            host.erase(0, at + 1);
        }
        parts["host"] = host;
        const auto bracket = host.find(']');
        const auto port = host.find(':', bracket == host.npos ? 0 : bracket);
        parts["hostname"] = bracket == host.npos ? host.substr(0, port) : host.substr(1, bracket - 1);
    }
    const auto path = percent_decode(rest);
    if (!path)
        throw Failure{fmt::format("unable to parse url: parse {}: invalid URL escape", go_quoted(c.text(0)))};
    parts["path"] = *path;
    Map out;
    for (const auto* name : {"scheme", "host", "hostname", "path", "query", "opaque", "fragment", "userinfo"})
        out.emplace(name, parts[name]);
    return out;
}

Value url_join(Call& c) {
    auto part = [&](std::string_view name) {
        const auto* value = c[0].find(name);
        if (!value) return std::string();
        if (value->kind() != Kind::Text)
            throw Failure{fmt::format("unable to parse {} key, must be of type string", name)};
        spend_bytes(value->text().size());
        require_text(value->text().size());
        return value->text();
    };
    const auto scheme = part("scheme"), host = part("host"), user = part("userinfo"), opaque = part("opaque");
    auto path = percent_encode(part("path"), "/-_.~$&+,:;=@!*'()");
    std::string out = scheme.empty() ? "" : scheme + ":";
    if (!opaque.empty()) {
        out += opaque;
    } else {
        if (!scheme.empty() || !host.empty() || !user.empty()) {
            if (!host.empty() || !path.empty() || !user.empty()) out += "//";
            if (!user.empty()) out += user + "@";
            out += host;
        }
        if (!path.empty() && path[0] != '/' && !host.empty()) out += '/';
        out += path;
    }
    if (!part("query").empty()) out += "?" + part("query");
    if (!part("fragment").empty()) out += "#" + part("fragment");
    return out;
}

constexpr Function kSprigPaths[] = {
    {"sprig_base", "s", [](Call& c) -> Value { return base(c.text(0)); }},
    {"sprig_dir", "s", [](Call& c) -> Value { return directory(c.text(0)); }},
    {"sprig_ext", "s", [](Call& c) -> Value { return extension(c.text(0)); }},
    {"sprig_clean", "s", [](Call& c) -> Value { return clean(c.text(0)); }},
    {"sprig_isAbs", "s", [](Call& c) -> Value { return starts_with(c.text(0), "/"); }},
    {"sprig_osBase", "s", [](Call& c) -> Value { return base(c.text(0)); }},
    {"sprig_osDir", "s", [](Call& c) -> Value { return directory(c.text(0)); }},
    {"sprig_osExt", "s", [](Call& c) -> Value { return extension(c.text(0)); }},
    {"sprig_osClean", "s", [](Call& c) -> Value { return clean(c.text(0)); }},
    {"sprig_osIsAbs", "s", [](Call& c) -> Value { return starts_with(c.text(0), "/"); }},
    {"sprig_urlParse", "s", url_parse},
    {"sprig_urlJoin", "M", url_join},
};

}  // namespace

FunctionTable sprig_path_functions() {
    return kSprigPaths;
}

}  // namespace drover::templates
