// SPDX-License-Identifier: Apache-2.0
#include "net/host_state.h"

#include <net/if.h>
#include <sys/stat.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/hex.h"
#include "crypto/digest.h"

namespace drover::net {

// Processes of different versions share these files. Never rename or remove a field, and make new ones
// optional.
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Bridge, name, subnet, subnet_ipv6, hairpin, routable)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(PortMapping, host_ip, host_port, container_port)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Endpoint, bridge, id, mac_address, ports)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Addresses, ipv4, ipv6)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Attachment, endpoint, addresses)

namespace {

constexpr const char* kBridgesFile = "bridges";

// Agents in different network namespaces have separate firewalls, but may share /run.
Result<std::string> state_directory() {
    struct stat netns {};
    if (::stat("/proc/thread-self/ns/net", &netns) != 0)
        return Error::from_errno("identify the network namespace");
    return fmt::format("/run/drover-net/{}", netns.st_ino);
}

bool is_attachment_file(const std::string& name) {
    return name.starts_with("veth");
}

// A damaged file counts as missing, so that it cannot block other endpoints.
template <class T>
std::optional<T> decode(const std::string& text) {
    const auto json = nlohmann::json::parse(text, nullptr, false);
    if (json.is_discarded()) return std::nullopt;
    try {
        return json.get<T>();
    } catch (const nlohmann::json::exception&) {
        return std::nullopt;
    }
}

}  // namespace

std::string veth_name(const std::string& id) {
    return ("veth" + hex(crypto::sha256(id))).substr(0, IFNAMSIZ - 1);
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

std::optional<Attachment> HostState::find(const std::string& id) const {
    return decode<Attachment>(read_file(join_path(dir_, veth_name(id))).value_or(""));
}

// Searching the files costs much less than parsing them all.
Result<std::vector<Attachment>> HostState::containing(const std::vector<std::string>& texts) const {
    std::vector<Attachment> out;
    if (texts.empty()) return out;
    DROVER_TRY(const auto names, list_dir(dir_));
    for (const auto& name : names) {
        if (!is_attachment_file(name)) continue;
        DROVER_TRY(const auto json, read_file(join_path(dir_, name)));
        if (std::ranges::none_of(texts,
                                 [&](const auto& text) { return json.find(text) != std::string::npos; }))
            continue;
        if (auto attachment = decode<Attachment>(json)) out.push_back(std::move(*attachment));
    }
    return out;
}

Result<std::vector<Attachment>> HostState::attachments() const {
    return containing({""});
}

Result<std::vector<Attachment>> HostState::publishers(const std::vector<PortMapping>& ports) const {
    std::vector<std::string> fields;
    for (const auto& port : ports)
        for (const char end : {',', '}'})
            fields.push_back(fmt::format("\"host_port\":{}{}", port.host_port, end));
    return containing(fields);
}

Status HostState::add(const Attachment& attachment) const {
    return replace_file(dir_, veth_name(attachment.endpoint.id), nlohmann::json(attachment).dump());
}

Status HostState::remove(const std::string& id) const {
    return remove_tree(join_path(dir_, veth_name(id)));
}

std::vector<Bridge> HostState::bridges() const {
    const auto text = read_file(join_path(dir_, kBridgesFile)).value_or("");
    return decode<std::vector<Bridge>>(text).value_or(std::vector<Bridge>());
}

Status HostState::set_bridges(const std::vector<Bridge>& bridges) const {
    return replace_file(dir_, kBridgesFile, nlohmann::json(bridges).dump());
}

}  // namespace drover::net
