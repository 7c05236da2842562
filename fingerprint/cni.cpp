// SPDX-License-Identifier: Apache-2.0
// What networks of their own allocations can have here: a bridge if the kernel makes one, every CNI network
// that is configured, and the versions of the plugins, which jobs are constrained by.
#include <linux/sockios.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/json.h"
#include "base/log.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "fingerprint/detector.h"

namespace drover::fingerprint {
namespace {

constexpr int64_t kVersionNs = 5 * kSecond;
constexpr int kAskedAtOnce = 4;
constexpr uint64_t kConfigBytesMax = 1 << 20;

void add_mode(model::Node& node, const std::string& mode, const std::string& device) {
    auto* network = node.mutable_node_resources()->add_networks();
    network->set_mode(mode);
    network->set_device(device);
    auto* own = node.mutable_node_resources()->add_node_networks();
    own->set_mode(mode);
    own->set_device(device);
}

// Tried out in a network namespace that ends with the thread.
Status try_bridge() {
    Status status;
    std::thread([&status] {
        if (::unshare(CLONE_NEWNET) != 0) {
            status = Error::from_errno("create a network namespace");
            return;
        }
        UniqueFd fd(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
        char name[IFNAMSIZ] = "probe";
        if (!fd || ::ioctl(fd.get(), SIOCBRADDBR, name) != 0) status = Error::from_errno("create a bridge");
    }).join();
    return status;
}

// Empty: not a configuration. What else it must have is checked when a network of it is made.
std::string name_in(const std::string& text) {
    const auto json = try_parse_json(text);
    const auto name = json.is_object() ? json.find("name") : json.end();
    return name != json.end() && name->is_string() ? name->get<std::string>() : "";
}

// "CNI bridge plugin v1.1.1"; builds without a number (Debian's) tell the protocol they speak, which is not
// older than the release it came with.
std::string version_of(const std::string& text) {
    const auto lines = split(text, '\n');
    const auto words = split(std::string(trim(lines[0])), ' ');
    if (words.size() < 4 || words[0] != "CNI" || words[2] != "plugin") return "";
    const auto& last = words.back();
    if (last.size() > 1 && last[0] == 'v' && last[1] >= '0' && last[1] <= '9') return last;
    if (lines.size() < 2) return "";
    const auto protocol = std::string(trim(lines[1].substr(lines[1].rfind(' ') + 1)));
    return protocol.empty() || protocol[0] < '0' || protocol[0] > '9' ? "" : "v" + protocol;
}

}  // namespace

Status detect_bridge(const Input& input, model::Node& node) {
    const auto& client = input.config.client();
    if (client.bridge_network_name().empty() || ::geteuid() != 0) return {};
    DROVER_CHECK(try_bridge().context("bridge networks are not available"));
    add_mode(node, "bridge", client.bridge_network_name());
    set_attribute(node, "nomad.bridge.hairpin_mode", client.bridge_network_hairpin_mode() ? "true" : "false");
    return {};
}

Status detect_cni(const Input& input, model::Node& node) {
    const auto& dir = input.config.client().cni_config_dir();
    auto names = list_dir(input.root + dir);
    if (!names) return {};
    for (const auto& name : *names) {
        if (!ends_with(name, ".conflist") && !ends_with(name, ".conf") && !ends_with(name, ".json")) continue;
        auto text = read_file(join_path(input.root + dir, name), kConfigBytesMax);
        const auto network = text ? name_in(*text) : std::string();
        if (!network.empty())
            add_mode(node, "cni/" + network, "");
        else
            log::warn("client.fingerprint_mgr", "not a CNI configuration",
                      {{"file", join_path(dir, name)},
                       {"error", text ? "expected a JSON object with a \"name\"" : text.error().message()}});
    }
    return {};
}

Status detect_cni_plugins(const Input& input, model::Node& node) {
    const std::vector<std::string> environment = {"PATH=/usr/sbin:/usr/bin:/sbin:/bin"};
    for (const auto& dir : split(input.config.client().cni_path(), ':')) {
        auto names = list_dir(input.root + dir);
        if (dir.empty() || !names) continue;
        // Several at once: there are twenty of them, and the agent's start waits.
        std::vector<std::string> versions(names->size());
        std::atomic<size_t> next = 0;
        const auto ask = [&] {
            for (size_t i = next++; i < names->size(); i = next++) {
                const auto path = join_path(input.root + dir, (*names)[i]);
                if (::access(path.c_str(), X_OK) != 0) continue;
                auto said = run_command({path}, {.timeout_ns = kVersionNs, .environment = &environment});
                if (said) versions[i] = version_of(said->error_output + said->output);
            }
        };
        std::vector<std::thread> threads;
        for (int i = 0; i < kAskedAtOnce; ++i) threads.emplace_back(ask);
        for (std::thread& thread : threads) thread.join();
        for (size_t i = 0; i < names->size(); ++i) {
            const std::string key = "plugins.cni.version." + (*names)[i];
            if (!versions[i].empty() && !node.attributes().contains(key))
                set_attribute(node, key, versions[i]);
        }
    }
    // Jobs in bridge mode have Nomad's implied constraints on these plugins, which the built-in bridge
    // replaces.
    if (!node.attributes().contains("nomad.bridge.hairpin_mode") || !find_program("iptables", kDefaultPath))
        return {};
    for (const std::string name : {"bridge", "firewall", "host-local", "loopback", "portmap"})
        node.mutable_attributes()->insert({"plugins.cni.version." + name, "v0.4.0+builtin"});
    return {};
}

}  // namespace drover::fingerprint
