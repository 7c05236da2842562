// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/registries_conf.h"

#define TOML_EXCEPTIONS 0
#define TOML_ENABLE_FORMATTERS 0
#include <pwd.h>
#include <toml++/toml.h>

#include <algorithm>
#include <map>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

struct Location {
    std::string location;  // replaces the prefix; empty keeps the name
    bool insecure = false, for_tags = true, for_digests = true;
};

struct RegistryTable {
    Location primary;
    bool blocked = false;
    std::vector<Location> mirrors;
};

using RegistryTables = std::map<std::string, RegistryTable>;  // by prefix
using TomlView = toml::node_view<const toml::node>;

// Returns a key's value, or the type's default if it is absent.
template <class T>
Result<T> toml_value(TomlView table, std::string_view key) {
    if (!table[key]) return T();
    if (auto value = table[key].value_exact<T>()) return std::move(*value);
    return make_error(Code::InvalidArgument, "line {}: {}: expected {}",
                      table[key].node()->source().begin.line, key,
                      std::is_same_v<T, bool> ? "true or false" : "a string");
}

Result<std::vector<TomlView>> toml_list(TomlView list, toml::node_type type) {
    std::vector<TomlView> elements;
    if (!list) return elements;
    const toml::array* array = list.as_array();
    if (!array || (!array->empty() && !array->is_homogeneous(type)))
        return make_error(Code::InvalidArgument, "line {}: expected an array of {}",
                          list.node()->source().begin.line,
                          type == toml::node_type::table ? "tables, written as [[NAME]]" : "strings");
    for (const toml::node& element : *array) elements.emplace_back(element);
    return elements;
}

Result<std::string> read_name_prefix(TomlView table, std::string_view key) {
    DROVER_TRY(std::string name, toml_value<std::string>(table, key));
    while (name.ends_with('/')) name.pop_back();
    if (name.find("://") == name.npos) return name;
    return make_error(Code::InvalidArgument, "{} \"{}\": expected a name without a scheme", key,
                      visible(name));
}

Result<Location> read_location(TomlView table) {
    Location out;
    DROVER_TRY(out.location, read_name_prefix(table, "location"));
    DROVER_TRY(out.insecure, toml_value<bool>(table, "insecure"));
    DROVER_TRY(const auto use, toml_value<std::string>(table, "pull-from-mirror"));
    out.for_tags = use != "digest-only";
    out.for_digests = use != "tag-only";
    if (use.empty() || use == "all" || out.for_tags != out.for_digests) return out;
    return make_error(Code::InvalidArgument,
                      "pull-from-mirror: found \"{}\", expected all, digest-only or tag-only", visible(use));
}

Status read_registry_table(TomlView table, RegistryTables& tables) {
    RegistryTable out;
    DROVER_TRY(out.primary, read_location(table));
    DROVER_TRY(out.blocked, toml_value<bool>(table, "blocked"));
    DROVER_TRY(const bool digests_only, toml_value<bool>(table, "mirror-by-digest-only"));
    DROVER_TRY(const auto mirrors, toml_list(table["mirror"], toml::node_type::table));
    for (const TomlView entry : mirrors) {
        DROVER_TRY(Location mirror, read_location(entry));
        if (mirror.location.empty()) return Error(Code::InvalidArgument, "a mirror has no location");
        if (digests_only) mirror.for_tags = false;
        out.mirrors.push_back(std::move(mirror));
    }
    DROVER_TRY(std::string prefix, read_name_prefix(table, "prefix"));
    if (prefix.empty()) prefix = out.primary.location;
    if (prefix.empty()) return Error(Code::InvalidArgument, "a registry has neither a prefix nor a location");
    tables.emplace(prefix, std::move(out));
    return {};
}

Result<RegistryTables> read_registries_file(const std::string& path) {
    DROVER_TRY(const std::string text, read_file(path, kDocumentBytesMax));
    const toml::parse_result parsed = toml::parse(text);
    if (!parsed)
        return make_error(Code::InvalidArgument, "line {}: {}", parsed.error().source().begin.line,
                          parsed.error().description());
    const TomlView root(&parsed.table());
    RegistryTables tables;
    DROVER_TRY(const auto registries, toml_list(root["registry"], toml::node_type::table));
    for (const TomlView table : registries) DROVER_CHECK(read_registry_table(table, tables));
    // Version 1 of the format has lists of names.
    for (const std::string_view list : {"insecure", "block"}) {
        DROVER_TRY(const auto names,
                   toml_list(root["registries"][list]["registries"], toml::node_type::string));
        for (const TomlView name : names) {
            RegistryTable& table = tables[name.value_or(std::string())];
            (list == "block" ? table.blocked : table.primary.insecure) = true;
        }
    }
    return tables;
}

// A later file replaces the tables of earlier ones that have the same prefix.
Result<RegistryTables> read_registry_tables() {
    const std::string own = user_config_path("registries.conf"), system = "/etc/containers/registries.conf";
    std::vector<std::string> paths{path_exists(own) ? own : system};
    for (const std::string& dir :
         {path_exists(own) ? "" : system + ".d", user_config_path("registries.conf.d")}) {
        if (!path_exists(dir)) continue;
        DROVER_TRY(const auto names, list_dir(dir));
        for (const std::string& name : names)
            if (name.ends_with(".conf")) paths.push_back(join_path(dir, name));
    }
    RegistryTables all;
    for (const std::string& path : paths) {
        if (!path_exists(path)) continue;
        DROVER_TRY(RegistryTables tables, read_registries_file(path).context(path));
        tables.merge(all);
        all = std::move(tables);
    }
    return all;
}

// Returns how many characters of `name` the prefix covers, or 0 if it does not match.
size_t matched_length(std::string_view prefix, std::string_view name) {
    if (prefix.starts_with("*.")) {
        const std::string_view host = name.substr(0, name.find_first_of(":/"));
        return host.ends_with(prefix.substr(1)) ? host.size() : 0;
    }
    const bool matches = name == prefix || (name.starts_with(prefix) &&
                                            std::string_view(":/@").find(name[prefix.size()]) != name.npos);
    return matches ? prefix.size() : 0;
}

// Returns the table with the longest matching prefix, and the rest of the name.
std::pair<RegistryTable, std::string> match_table(const RegistryTables& tables, const std::string& name) {
    std::pair<RegistryTable, std::string> best;
    size_t longest = 0;
    for (const auto& [prefix, table] : tables) {
        const size_t length = matched_length(prefix, name);
        if (length == 0 || prefix.size() < longest) continue;
        longest = prefix.size();
        best = {table, name.substr(length)};
    }
    return best;
}

// The parts of a name go into URLs and paths unescaped.
Status check_pull_name(const ImageRef& image) {
    const auto is_word = [](std::string_view text, std::string_view punctuation) {
        return !text.empty() && text[0] != '.' && text[0] != '-' && std::ranges::all_of(text, [&](char c) {
            return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || punctuation.find(c) != text.npos;
        });
    };
    const auto path = split(image.repository.substr(image.registry.size() + 1), '/');
    if (is_word(to_lower(image.registry), ".-_:[]") && is_word(to_lower(image.version()), "._-:") &&
        std::ranges::all_of(path, [&](const std::string& part) { return is_word(part, "._-"); }))
        return {};
    return make_error(
        Code::InvalidArgument,
        "invalid image name \"{}\": expected lowercase letters, digits, '.', '_' and '-' in the "
        "repository; a tag may also have uppercase letters",
        visible(image.text()));
}

}  // namespace

std::string user_config_path(const std::string& name) {
    const char* home = std::getenv("HOME");
    passwd entry{}, *found = nullptr;
    char buffer[4096];
    if ((!home || !*home) && ::getpwuid_r(::geteuid(), &entry, buffer, sizeof buffer, &found) == 0 && found)
        home = found->pw_dir;
    return home && *home ? fmt::format("{}/.config/containers/{}", home, name) : "";
}

Result<std::vector<Source>> find_sources(const ImageRef& image) {
    DROVER_CHECK(check_pull_name(image));
    const auto invalid = [](const Error& error) {
        return Error(Code::FailedPrecondition, "the node's registries.conf is invalid: " + error.message());
    };
    const auto tables = read_registry_tables();
    if (!tables) return invalid(tables.error());
    auto [table, rest] = match_table(*tables, image.text());
    std::erase_if(table.mirrors, [&](const Location& mirror) {
        return !(image.digest.empty() ? mirror.for_tags : mirror.for_digests);
    });
    table.mirrors.push_back(table.primary);
    std::vector<Source> sources;
    for (const Location& place : table.mirrors) {
        const auto parsed = parse_image(place.location.empty() ? image.text() : place.location + rest);
        if (!parsed) return invalid(parsed.error());
        const ImageRef name = fully_qualified(*parsed);
        if (const Status valid = check_pull_name(name); !valid) return invalid(valid.error());
        sources.push_back({name, place.insecure, match_table(*tables, name.text()).first.blocked});
    }
    if (table.blocked) sources.back().blocked = true;
    return sources;
}

bool is_loopback_registry(std::string_view registry) {
    const std::string_view host = registry.substr(0, registry.find(':'));
    return host == "localhost" || host == "127.0.0.1";
}

Result<http::TlsOptions> find_certificates(const Source& source) {
    http::TlsOptions options{.skip_verify = source.insecure};
    for (const std::string& parent : {user_config_path("certs.d"), std::string("/etc/containers/certs.d"),
                                      std::string("/etc/docker/certs.d")}) {
        const std::string dir = join_path(parent, source.image.registry);
        if (parent.empty() || !path_exists(dir)) continue;
        DROVER_TRY(const auto names, list_dir(dir));
        for (const std::string& name : names) {
            const std::string path = join_path(dir, name);
            if (name.ends_with(".crt")) {
                DROVER_TRY(const std::string pem, read_file(path, kDocumentBytesMax));
                options.ca_pem += pem + "\n";
            } else if (name.ends_with(".cert") && options.cert_file.empty()) {
                options.cert_file = path;
                options.key_file = path.substr(0, path.rfind('.')) + ".key";
            }
        }
        break;
    }
    // The token service and the storage may have public certificates.
    options.with_system_cas = true;
    return options;
}

}  // namespace drover::drivers::images
