// SPDX-License-Identifier: Apache-2.0
// The interface that tasks' ports are on, its addresses and speed, and the host_network blocks as aliases of
// addresses. The modes other than "host" are in cni.cpp.
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/if_addr.h>
#include <net/if.h>
#include <netdb.h>
#include <netpacket/packet.h>
#include <set>

#include "base/fd.h"
#include "base/host_port.h"
#include "base/interfaces.h"
#include "base/ip_address.h"
#include "base/strings.h"
#include "fingerprint/detector.h"
#include "model/node_conditions.h"

namespace drover::fingerprint {
namespace {

struct Address {
    std::string ip;
    std::string family;  // "ipv4", "ipv6"
    bool link_local = false;
    std::vector<uint8_t> bytes;
};

struct Interface {
    std::string name;
    std::string mac;
    bool up = false;
    std::vector<Address> addresses;
};

std::optional<Address> address_of(const sockaddr* from) {
    char text[INET6_ADDRSTRLEN];
    Address out;
    if (from->sa_family == AF_INET) {
        const auto& in = reinterpret_cast<const sockaddr_in*>(from)->sin_addr;
        const auto* bytes = reinterpret_cast<const uint8_t*>(&in);
        ::inet_ntop(AF_INET, &in, text, sizeof text);
        out.family = "ipv4";
        out.bytes.assign(bytes, bytes + 4);
        out.link_local = bytes[0] == 169 && bytes[1] == 254;
    } else if (from->sa_family == AF_INET6) {
        const auto& in6 = reinterpret_cast<const sockaddr_in6*>(from)->sin6_addr;
        ::inet_ntop(AF_INET6, &in6, text, sizeof text);
        out.family = "ipv6";
        out.bytes.assign(in6.s6_addr, in6.s6_addr + 16);
        out.link_local = IN6_IS_ADDR_LINKLOCAL(&in6);
    } else {
        return std::nullopt;
    }
    out.ip = text;
    return out;
}

Result<std::vector<Interface>> read_interfaces() {
    ifaddrs* all = nullptr;
    if (::getifaddrs(&all) != 0) return Error::from_errno("getifaddrs");
    std::vector<Interface> out;
    for (const ifaddrs* entry = all; entry; entry = entry->ifa_next) {
        auto it =
            std::find_if(out.begin(), out.end(), [&](const auto& i) { return i.name == entry->ifa_name; });
        if (it == out.end()) it = out.insert(out.end(), Interface{entry->ifa_name, "", false, {}});
        it->up = (entry->ifa_flags & IFF_UP) != 0;
        if (!entry->ifa_addr) continue;
        if (entry->ifa_addr->sa_family == AF_PACKET) {
            const auto* link = reinterpret_cast<const sockaddr_ll*>(entry->ifa_addr);
            if (link->sll_halen == 6 && (entry->ifa_flags & IFF_LOOPBACK) == 0) {
                const auto* a = link->sll_addr;
                it->mac = fmt::format("{:02x}:{:02x}:{:02x}:{:02x}:{:02x}:{:02x}", a[0], a[1], a[2], a[3],
                                      a[4], a[5]);
            }
        } else if (auto address = address_of(entry->ifa_addr)) {
            it->addresses.push_back(std::move(*address));
        }
    }
    ::freeifaddrs(all);
    return out;
}

struct Prefix {
    std::vector<uint8_t> bytes;
    size_t bits = 0;
    bool holds(const Address& address) const {
        if (address.bytes.size() != bytes.size()) return false;
        for (size_t bit = 0; bit < bits; ++bit) {
            const auto mask = static_cast<uint8_t>(0x80 >> (bit % 8));
            if ((address.bytes[bit / 8] & mask) != (bytes[bit / 8] & mask)) return false;
        }
        return true;
    }
};

Result<Prefix> parse_cidr(const std::string& text) {
    const auto slash = text.find('/');
    const std::string bytes = ip_address_bytes(text.substr(0, slash));
    Prefix out;
    out.bytes.assign(bytes.begin(), bytes.end());
    const auto bits = slash == std::string::npos ? std::nullopt : parse_uint(text.substr(slash + 1));
    if (bytes.empty() || !bits || *bits > bytes.size() * 8) {
        return make_error(Code::InvalidArgument,
                          "\"{}\" is not a valid CIDR block (expected, for example, \"10.0.0.0/8\")", text);
    }
    out.bits = *bits;
    return out;
}

struct HostNetwork {
    std::string name, interface, reserved_ports;
    std::optional<Prefix> cidr;
    bool matches(const Interface& device, const Address& address) const {
        if (!interface.empty() && interface != device.name) return false;
        return !cidr || cidr->holds(address);
    }
};

Result<std::vector<HostNetwork>> read_host_networks(const agentconfig::Client& client) {
    std::vector<HostNetwork> out;
    for (const auto& block : client.host_network()) {
        HostNetwork network{block.name(), block.interface(), block.reserved_ports(), std::nullopt};
        const std::string where = fmt::format("client: host_network \"{}\"", block.name());
        if (block.cidr().empty() && block.interface().empty()) {
            return make_error(Code::InvalidArgument, "{} needs a cidr or an interface", where);
        }
        if (!block.cidr().empty()) {
            auto cidr = parse_cidr(block.cidr());
            if (!cidr) return std::move(cidr).error().context(where);
            network.cidr = *cidr;
        }
        if (auto ports = parse_id_list(block.reserved_ports()); !ports)
            return std::move(ports).error().context(where + ": reserved_ports");
        out.push_back(std::move(network));
    }
    return out;
}

int64_t speed_of(const Input& input, const std::string& interface) {
    constexpr int64_t kDefaultMbits = 1000;
    if (input.config.client().network_speed() > 0) return input.config.client().network_speed();
    const int64_t mbits =
        parse_int(read_line(input, fmt::format("/sys/class/net/{}/speed", interface))).value_or(-1);
    return mbits > 0 ? mbits : kDefaultMbits;
}

void add_alias(model::NodeNetworkResource* to, const Address& address, const std::string& alias,
               const std::string& reserved) {
    auto* out = to->add_addresses();
    out->set_family(address.family);
    out->set_alias(alias);
    out->set_address(address.ip);
    out->set_reserved_ports(reserved);
}

// Moves IPv6 privacy addresses, and others that are about to go, behind the rest.
void put_lasting_first(const Input& input, std::vector<Address>& addresses) {
    if (std::ranges::count(addresses, "ipv6", &Address::family) < 2) return;
    std::set<std::string> passing;  // in hexadecimal
    for (const auto& line : split(read_line(input, "/proc/net/if_inet6"), '\n')) {
        const auto fields = split(line, ' ');
        if (fields.size() > 4 &&
            (std::strtoul(fields[4].c_str(), nullptr, 16) & (IFA_F_TEMPORARY | IFA_F_DEPRECATED)) != 0)
            passing.insert(fields[0]);
    }
    std::ranges::stable_partition(addresses, [&](const Address& address) {
        return !passing.contains(fmt::format("{:02x}", fmt::join(address.bytes, "")));
    });
}

std::string host_part(const std::string& address) {
    const auto parsed = parse_host_port(address);
    return parsed ? parsed->host : "";
}

bool names_loopback(const std::string& host) {
    return host == "localhost" || host == "::1" || host.starts_with("127.");
}

// Returns the address from which this machine reaches `host`, or "". It sends nothing, and resolves no name.
std::string source_address(const std::string& host) {
    addrinfo hints{};
    hints.ai_flags = AI_NUMERICHOST;
    hints.ai_socktype = SOCK_DGRAM;
    addrinfo* found = nullptr;
    if (::getaddrinfo(host.c_str(), "4647", &hints, &found) != 0) return "";
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> remote(found, ::freeaddrinfo);
    const UniqueFd fd(::socket(remote->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    sockaddr_storage storage{};
    socklen_t size = sizeof storage;
    auto* local = reinterpret_cast<sockaddr*>(&storage);
    if (!fd || ::connect(fd.get(), remote->ai_addr, remote->ai_addrlen) != 0 ||
        ::getsockname(fd.get(), local, &size) != 0)
        return "";
    return address_of(local).value_or(Address()).ip;
}

// Chooses the interface on a machine without a default route. Returns "" if only loopback is left, although
// the node has servers on other machines, whose tasks could not reach it there.
std::string interface_without_route(const agentconfig::AgentConfig& config,
                                    const std::vector<Interface>& interfaces) {
    const auto& client = config.client();
    std::vector<std::string> candidates{host_part(config.advertise().http())};
    bool uses_network = !candidates[0].empty() && !names_loopback(candidates[0]);
    for (const auto* servers : {&client.servers(), &client.server_join().retry_join()})
        for (const auto& server : *servers) {
            uses_network |= !names_loopback(host_part(server));
            candidates.push_back(source_address(host_part(server)));
        }
    for (const auto& ip : candidates)
        for (const auto& interface : interfaces)
            if (!names_loopback(ip) && std::ranges::count(interface.addresses, ip, &Address::ip) > 0)
                return interface.name;
    return uses_network && !config.server().enabled() ? "" : "lo";
}

}  // namespace

Status check_host_networks(const agentconfig::Client& client) {
    DROVER_CHECK(read_host_networks(client));
    return {};
}

Status detect_network(const Input& input, model::Node& node) {
    DROVER_TRY(const auto host_networks, read_host_networks(input.config.client()));
    for (const auto& block : input.config.client().host_network()) {
        auto& info = (*node.mutable_host_networks())[block.name()];
        info.set_name(block.name());
        info.set_cidr(block.cidr());
        info.set_interface(block.interface());
        info.set_reserved_ports(block.reserved_ports());
    }
    DROVER_TRY(const auto interfaces, read_interfaces());
    const std::string configured = input.config.client().network_interface();
    std::string name = configured.empty() ? default_interface(input.root) : configured;
    if (name.empty()) name = interface_without_route(input.config, interfaces);
    const auto device =
        std::find_if(interfaces.begin(), interfaces.end(), [&](const auto& i) { return i.name == name; });
    if (device == interfaces.end() && !name.empty()) {
        const auto code = configured.empty() ? Code::NotFound : Code::InvalidArgument;
        return make_error(code, "client: network_interface \"{}\" does not exist on this machine", name);
    }

    // Link-local addresses only when there is nothing else; the preferred family's first.
    std::vector<Address> own = name.empty() ? std::vector<Address>() : device->addresses;
    if (!std::ranges::all_of(own, &Address::link_local))
        std::erase_if(own, [](const Address& address) { return address.link_local; });
    put_lasting_first(input, own);
    const std::string preferred = input.config.client().preferred_address_family();
    std::stable_sort(own.begin(), own.end(), [&](const Address& a, const Address& b) {
        const std::string first = preferred.empty() ? "ipv4" : preferred;
        return (a.family == first) > (b.family == first);
    });
    const int64_t speed = speed_of(input, name);
    for (const auto& address : own) {
        auto* network = node.mutable_node_resources()->add_networks();
        network->set_mode("host");
        network->set_device(name);
        network->set_ip(address.ip);
        network->set_cidr(address.ip + (address.family == "ipv4" ? "/32" : "/128"));
        network->set_mbits(speed);
    }
    if (!own.empty())
        set_attribute(node, "unique.network.ip-address", own.front().ip);
    else
        model::add_condition(node,
                             {model::ConditionKind::NoAddress, "",
                              name.empty() ? "it has no route, and does not have its advertised address. Set "
                                             "client.network_interface"
                                           : fmt::format("interface {} has no address", name)});

    for (const auto& interface : interfaces) {
        model::NodeNetworkResource out;
        out.set_mode("host");
        out.set_device(interface.name);
        out.set_mac_address(interface.mac);
        if (interface.name == name) {
            for (const auto& address : own) add_alias(&out, address, "default", "");
        }
        for (const auto& address : interface.addresses) {
            for (const auto& network : host_networks) {
                if (network.matches(interface, address))
                    add_alias(&out, address, network.name, network.reserved_ports);
            }
        }
        if (out.addresses().empty()) continue;
        out.set_speed(interface.name == name ? speed : speed_of(input, interface.name));
        *node.mutable_node_resources()->add_node_networks() = std::move(out);
    }
    return {};
}

}  // namespace drover::fingerprint
