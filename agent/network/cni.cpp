// SPDX-License-Identifier: Apache-2.0
#include "agent/network/cni.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::agent::cni {
namespace {

constexpr uint64_t kConfigBytesMax = 1 << 20;
constexpr const char* kNewestVersion = "1.1.0";  // that drover speaks

std::vector<std::string> texts_at(const Json& object, const char* key) {
    std::vector<std::string> out;
    auto it = object.find(key);
    if (it == object.end() || !it->is_array()) return out;
    for (const auto& part : *it)
        if (part.is_string()) out.push_back(part.get<std::string>());
    return out;
}

// Plugin types are names of files in the path, never paths.
bool plain_name(const std::string& type) {
    return !type.empty() && type.find('/') == std::string::npos && type[0] != '.';
}

Json runtime_config(const Json& plugin, const Attachment& attachment) {
    Json runtime = Json::object();
    auto capabilities = plugin.find("capabilities");
    if (capabilities == plugin.end() || !capabilities->is_object()) return runtime;
    auto wants = capabilities->find("portMappings");
    if (wants != capabilities->end() && *wants == true && !attachment.ports.empty()) {
        Json mappings = Json::array();
        for (const auto& port : attachment.ports)
            for (const char* protocol : {"tcp", "udp"}) {
                Json one = {{"hostPort", port.host_port},
                            {"containerPort", port.container_port},
                            {"protocol", protocol}};
                if (!port.host_ip.empty()) one["hostIP"] = port.host_ip;
                mappings.push_back(std::move(one));
            }
        runtime["portMappings"] = std::move(mappings);
    }
    return runtime;
}

std::vector<uint64_t> version_numbers(const std::string& version) {
    std::vector<uint64_t> out;
    for (const auto& part : split(version, '.')) out.push_back(parse_uint(part).value_or(0));
    return out;
}

std::string environment_args(const std::map<std::string, std::string>& args) {
    std::string out = "IgnoreUnknown=true";
    for (const auto& [key, value] : args) out += fmt::format(";{}={}", key, value);
    return out;
}

}  // namespace

Json Config::to_json() const {
    return Json{{"cniVersion", version}, {"name", name}, {"plugins", plugins}};
}

Result<Config> Config::parse(std::string_view text) {
    auto json = try_parse_json(text);
    if (!json.is_object())
        return make_error(Code::InvalidArgument, "a CNI configuration must be a JSON object");
    Config config;
    config.version = text_at(json, "cniVersion");
    config.name = text_at(json, "name");
    if (config.name.empty()) return make_error(Code::InvalidArgument, "a CNI configuration needs a \"name\"");
    config.versions = texts_at(json, "cniVersions");
    if (config.version.empty())
        config.version = config.versions.empty() ? "0.2.0" : config.versions.front();
    else if (!config.versions.empty() &&
             std::ranges::find(config.versions, config.version) == config.versions.end())
        config.versions.push_back(config.version);
    if (auto list = json.find("plugins"); list != json.end() && list->is_array())
        config.plugins.assign(list->begin(), list->end());
    else
        config.plugins.push_back(json);
    for (const auto& plugin : config.plugins)
        if (!plugin.is_object() || !plain_name(text_at(plugin, "type")))
            return make_error(Code::InvalidArgument, "each plugin of CNI configuration {:?} needs a \"type\"",
                              config.name);
    return config;
}

namespace {

Result<Config> read_config(const std::string& path) {
    DROVER_TRY(const auto text, read_file(path, kConfigBytesMax));
    auto config = Config::parse(text);
    if (!config) return std::move(config).error().context(path);
    return config;
}

}  // namespace

Result<Config> find_config(const std::string& dir, const std::string& name) {
    std::string broken;
    auto names = list_dir(dir);
    if (!names) return std::move(names).error().context(fmt::format("CNI configuration {:?}", name));
    for (const auto& file : *names) {
        if (!ends_with(file, ".conflist") && !ends_with(file, ".conf") && !ends_with(file, ".json")) continue;
        auto config = read_config(join_path(dir, file));
        if (config && config->name == name) return config;
        if (!config) broken += "; " + config.error().message();
    }
    return make_error(Code::NotFound, "no CNI configuration named {:?} in {}{}", name, dir, broken);
}

Result<std::string> Runner::find(const std::string& type) const {
    for (const auto& dir : path_) {
        auto path = join_path(dir, type);
        if (!dir.empty() && ::access(path.c_str(), X_OK) == 0) return path;
    }
    return make_error(Code::NotFound, "CNI plugin {:?} was not found in {}", type, join(path_, ":"));
}

Result<Json> Runner::call(const char* command, const Config& config, const Json& plugin,
                          const Attachment& attachment, const Json& previous) const {
    const auto type = text_at(plugin, "type");
    DROVER_TRY(const auto binary, find(type));
    Json input = plugin;
    input["name"] = config.name;
    input["cniVersion"] = config.version;
    if (auto runtime = runtime_config(plugin, attachment); !runtime.empty()) input["runtimeConfig"] = runtime;
    if (!previous.is_null()) input["prevResult"] = previous;
    const std::vector<std::string> environment = {
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        fmt::format("CNI_COMMAND={}", command),
        "CNI_CONTAINERID=" + attachment.container_id,
        "CNI_NETNS=" + attachment.netns,
        "CNI_IFNAME=" + attachment.interface,
        "CNI_ARGS=" + environment_args(attachment.args),
        "CNI_PATH=" + join(path_, ":")};
    const auto text = dump_json_or_throw(input);
    const auto done = run_command({binary}, {.timeout_ns = call_ns_,
                                             .input = text,
                                             .environment = &environment,
                                             .inherited_fd = attachment.lock_fd});
    if (!done) return Error(done.error()).context(fmt::format("plugin {:?}", type));
    auto output = try_parse_json(done->output);
    if (done->exit_code == 0) {
        if (done->output.empty()) return Json();
        if (output.is_discarded())
            return make_error(Code::Unknown, "plugin {:?} returned invalid JSON", type);
        return output;
    }
    auto why = output.is_object() ? text_at(output, "msg") : std::string(trim(done->error_output));
    if (output.is_object())
        if (auto details = text_at(output, "details"); !details.empty()) why += "; " + details;
    return make_error(Code::Unknown, "plugin {:?}: {}", type,
                      why.empty() ? fmt::format("exit code {}", done->exit_code) : why);
}

Status Runner::settle_version(Config& config) const {
    if (config.versions.empty()) return {};
    auto versions = std::exchange(config.versions, {});
    std::ranges::sort(versions, std::greater(), version_numbers);
    const std::string offered = join(versions, ", ");
    std::erase_if(versions, [newest = version_numbers(kNewestVersion)](const auto& version) {
        return version_numbers(version) > newest;
    });
    if (versions.empty())
        return make_error(Code::FailedPrecondition,
                          "CNI configuration {:?} lists the versions {}; drover supports versions up to {}",
                          config.name, offered, kNewestVersion);
    for (const auto& plugin : config.plugins) {
        DROVER_TRY(const auto answer, call("VERSION", config, plugin, {}, Json()));
        const auto spoken =
            answer.is_object() ? texts_at(answer, "supportedVersions") : std::vector<std::string>();
        std::erase_if(versions, [&spoken](const auto& version) {
            return std::find(spoken.begin(), spoken.end(), version) == spoken.end();
        });
        if (versions.empty())
            return make_error(
                Code::FailedPrecondition,
                "CNI configuration {:?} lists the versions {}, and plugin {:?} supports {}; no version is "
                "supported by all of its plugins",
                config.name, offered, text_at(plugin, "type"), join(spoken, ", "));
    }
    config.version = versions.front();
    return {};
}

Result<Json> Runner::add(const Config& config, const Attachment& attachment, const Keep& keep) const {
    Json result;
    std::optional<Error> failed;
    for (const auto& plugin : config.plugins) {
        auto next = call("ADD", config, plugin, attachment, result);
        if (!next) failed = std::move(next).error();
        if (next && !next->is_null()) result = std::move(*next);
        if (auto kept = !failed && keep ? keep(result) : Status(); !kept) failed = std::move(kept).error();
        if (!failed) continue;
        // What the failed one left half done is its own to clean.
        static_cast<void>(remove(config, attachment, result).has_value());
        return std::move(*failed);
    }
    return result;
}

Status Runner::remove(const Config& config, const Attachment& attachment, const Json& result) const {
    Status first;
    for (auto plugin = config.plugins.rbegin(); plugin != config.plugins.rend(); ++plugin) {
        auto done = call("DEL", config, *plugin, attachment, result);
        if (!done && first) first = std::move(done).error();
    }
    return first;
}

Address address_of(const Json& result) {
    Address out;
    if (!result.is_object()) return out;
    auto interfaces = result.find("interfaces");
    auto ips = result.find("ips");
    if (ips == result.end() || !ips->is_array()) return out;
    for (const auto& ip : *ips) {
        if (!ip.is_object()) continue;
        std::string interface;
        auto index = ip.find("interface");
        const bool listed = index != ip.end() && index->is_number_unsigned() && interfaces != result.end() &&
                            interfaces->is_array() && index->get<size_t>() < interfaces->size();
        if (listed) {
            const auto& one = (*interfaces)[index->get<size_t>()];
            if (!one.is_object() || text_at(one, "sandbox").empty()) continue;
            interface = text_at(one, "name");
        }
        auto address = text_at(ip, "address");
        address = address.substr(0, address.find('/'));
        if (address.empty() || (!out.interface.empty() && interface != out.interface)) continue;
        out.interface = interface;
        auto& slot = address.find(':') == std::string::npos ? out.ipv4 : out.ipv6;
        if (slot.empty()) slot = address;
    }
    if (auto dns = result.find("dns"); dns != result.end() && dns->is_object()) {
        out.dns_servers = texts_at(*dns, "nameservers");
        out.dns_searches = texts_at(*dns, "search");
        out.dns_options = texts_at(*dns, "options");
    }
    return out;
}

}  // namespace drover::agent::cni
