// SPDX-License-Identifier: Apache-2.0
#include "net/host_state.h"

#include <net/if.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "base/hex.h"
#include "base/json.h"
#include "crypto/digest.h"

namespace drover::net {

// Processes of different versions share these files. Never rename or remove a field, and make new ones
// optional.
void to_json(nlohmann::json& json, const Bridge& bridge) {
    json = {{"name", bridge.name},       {"subnet", bridge.subnet},     {"subnet_ipv6", bridge.subnet_ipv6},
            {"hairpin", bridge.hairpin}, {"routable", bridge.routable}, {"resolver", bridge.resolver},
            {"tenant", bridge.tenant}};
}
void from_json(const nlohmann::json& json, Bridge& bridge) {
    bridge = {json.at("name"),     json.at("subnet"),          json.at("subnet_ipv6"),  json.at("hairpin"),
              json.at("routable"), json.value("resolver", ""), json.value("tenant", "")};
}
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(PortMapping, host_ip, host_port, container_port)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Endpoint, bridge, id, mac_address, ports)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Addresses, ipv4, ipv6)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Attachment, endpoint, addresses)

namespace {

constexpr size_t kVethNameSize = IFNAMSIZ - 1;
constexpr const char* kBridgesFile = "bridges";

// The file exists only if there are rules.
const char* admin_rules_file(bool v6) {
    return v6 ? "admin-rules-ipv6" : "admin-rules-ipv4";
}

// Agents in different network namespaces have separate firewalls, but may share /run.
Result<std::string> state_directory() {
    struct stat netns {};
    if (::stat("/proc/thread-self/ns/net", &netns) != 0)
        return Error::from_errno("identify the network namespace");
    return fmt::format("/run/drover-net/{}", netns.st_ino);
}

bool is_attachment_file(const std::string& name) {
    return name.starts_with("veth") && name.size() >= kVethNameSize;
}

// Empty files named <veth>.<port> index the attachments by host port.
std::string port_suffix(const PortMapping& port) {
    return fmt::format(".{}", port.host_port);
}

// A damaged file counts as missing, so that it cannot block other endpoints.
template <class T>
std::optional<T> decode(const std::string& text) {
    const auto json = try_parse_json(text);
    if (json.is_discarded()) return std::nullopt;
    try {
        return json.get<T>();
    } catch (const nlohmann::json::exception&) {
        return std::nullopt;
    }
}

}  // namespace

std::string veth_name(const std::string& id) {
    return ("veth" + hex(crypto::sha256(id))).substr(0, kVethNameSize);
}

Result<HostState> HostState::lock() {
    DROVER_TRY(auto dir, state_directory());
    DROVER_TRY(auto held, DirectoryLock::acquire(dir));
    return HostState(std::move(dir), std::move(held));
}

bool HostState::has_attachments() {
    const auto names = list_dir(state_directory().value_or(""));
    return names && std::ranges::any_of(*names, is_attachment_file);
}

bool HostState::has_admin_rules() {
    const auto dir = state_directory();
    return dir && (path_exists(join_path(*dir, admin_rules_file(false))) ||
                   path_exists(join_path(*dir, admin_rules_file(true))));
}

std::optional<Attachment> HostState::find(const std::string& id) const {
    return decode<Attachment>(read_file(join_path(dir_, veth_name(id))).value_or(""));
}

Result<std::vector<Attachment>> HostState::load(const std::set<std::string>& suffixes) const {
    DROVER_TRY(const auto names, list_dir(dir_));
    std::set<std::string> veths;
    for (const auto& name : names)
        if (is_attachment_file(name) && suffixes.contains(name.substr(kVethNameSize)))
            veths.insert(name.substr(0, kVethNameSize));
    std::vector<Attachment> out;
    for (const auto& veth : veths) {
        const auto json = read_file(join_path(dir_, veth));
        if (!json && json.error().code() != Code::NotFound) return json.error();
        if (auto attachment = decode<Attachment>(json.value_or(""))) out.push_back(std::move(*attachment));
    }
    return out;
}

Result<std::vector<Attachment>> HostState::attachments() const {
    return load({""});
}

Result<std::vector<Attachment>> HostState::publishers(const std::vector<PortMapping>& ports) const {
    std::set<std::string> suffixes;
    for (const auto& port : ports) suffixes.insert(port_suffix(port));
    return load(suffixes);
}

Status HostState::add(const Attachment& attachment) const {
    const auto veth = veth_name(attachment.endpoint.id);
    for (const auto& port : attachment.endpoint.ports)
        DROVER_CHECK(write_file(join_path(dir_, veth + port_suffix(port)), ""));
    return replace_file(dir_, veth, dump_json_or_throw(nlohmann::json(attachment)));
}

Status HostState::remove(const std::string& id) const {
    const auto veth = veth_name(id);
    DROVER_TRY(const auto names, list_dir(dir_));
    for (const auto& name : names)
        if (name.starts_with(veth)) DROVER_CHECK(remove_tree(join_path(dir_, name)));
    return {};
}

Status HostState::remove_directory() const {
    DROVER_CHECK(remove_tree(dir_));
    ::rmdir(dir_.substr(0, dir_.rfind('/')).c_str());  // fails if another network namespace has state
    return {};
}

std::vector<Bridge> HostState::bridges() const {
    const auto text = read_file(join_path(dir_, kBridgesFile)).value_or("");
    return decode<std::vector<Bridge>>(text).value_or(std::vector<Bridge>());
}

Status HostState::set_bridges(const std::vector<Bridge>& bridges) const {
    return replace_file(dir_, kBridgesFile, dump_json_or_throw(nlohmann::json(bridges)));
}

Result<std::string> HostState::admin_rules(bool v6) const {
    auto rules = read_file(join_path(dir_, admin_rules_file(v6)));
    if (!rules && rules.error().code() == Code::NotFound) return std::string();
    return rules;
}

Status HostState::set_admin_rules(bool v6, std::string_view rules) const {
    const char* const name = admin_rules_file(v6);
    return rules.empty() ? remove_tree(join_path(dir_, name)) : replace_file(dir_, name, rules);
}

}  // namespace drover::net
