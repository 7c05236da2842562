// SPDX-License-Identifier: Apache-2.0
#include "template/sockaddr.h"

#include <arpa/inet.h>

#include <fmt/format.h>

#include "base/strings.h"
#include "template/budget.h"
#include "template/literal.h"
#include "template/print.h"
#include "template/template.h"
#include "template/text.h"

namespace drover::templates {
namespace {

__extension__ using Bits = unsigned __int128;

// An address as a number, of 32 or 128 bits.
struct Ip {
    Bits value = 0;
    int size = 0;
    Bits mask(int prefix) const { return prefix == 0 ? 0 : all() << (size - prefix) & all(); }
    Bits all() const { return size == 128 ? ~Bits(0) : (Bits(1) << size) - 1; }
};

std::optional<Ip> read_ip(const std::string& text) {
    unsigned char bytes[16];
    const bool v6 = text.find(':') != text.npos;
    if (::inet_pton(v6 ? AF_INET6 : AF_INET, text.c_str(), bytes) != 1) return std::nullopt;
    Ip out{0, v6 ? 128 : 32};
    for (int i = 0; i < out.size / 8; ++i) out.value = out.value << 8 | bytes[i];
    return out;
}

std::string ip_text(Ip ip) {
    unsigned char bytes[16];
    for (int i = ip.size / 8 - 1; i >= 0; --i, ip.value >>= 8)
        bytes[i] = static_cast<unsigned char>(ip.value);
    char text[INET6_ADDRSTRLEN];
    ::inet_ntop(ip.size == 128 ? AF_INET6 : AF_INET, bytes, text, sizeof text);
    return text;
}

bool within(const Ip& ip, const std::string& network) {
    const auto slash = network.find('/');
    const auto base = read_ip(network.substr(0, slash));
    if (!base) throw Failure{fmt::format("not a network: {}", go_quoted(network))};
    const auto bits = slash == network.npos
                          ? base->size
                          : static_cast<int>(parse_uint(network.substr(slash + 1)).value_or(999));
    if (bits > base->size) throw Failure{fmt::format("not a network: {}", go_quoted(network))};
    return base->size == ip.size && (base->value & base->mask(bits)) == (ip.value & base->mask(bits));
}

bool within_any(const Ip& ip, std::initializer_list<const char*> networks) {
    return std::any_of(networks.begin(), networks.end(),
                       [&](const char* network) { return within(ip, network); });
}

// True for RFC 6890's special-purpose ranges, such as private, shared, documentation and loopback.
bool is_private(const Ip& ip) {
    return within_any(
        ip, {"0.0.0.0/8",     "10.0.0.0/8",      "100.64.0.0/10",  "127.0.0.0/8",    "169.254.0.0/16",
             "172.16.0.0/12", "192.0.0.0/24",    "192.0.2.0/24",   "192.88.99.0/24", "192.168.0.0/16",
             "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "240.0.0.0/4",    "::/127",
             "64:ff9b::/96",  "::ffff:0:0/96",   "100::/64",       "2001::/23",      "2001:db8::/32",
             "2002::/16",     "fc00::/7",        "fe80::/10"});
}

bool is_forwardable(const Ip& ip) {
    return !within_any(
        ip, {"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "192.0.0.0/24", "192.0.2.0/24", "198.51.100.0/24",
             "203.0.113.0/24", "224.0.0.0/3", "::/127", "2001:db8::/32", "fe80::/10", "ff00::/8"});
}

// ---- address values passed through pipelines

constexpr std::string_view kAddressNames[] = {"Name", "Address", "Prefix", "Flags", "Default"};
constexpr Type kAddress{
    .kind = Kind::Struct, .name = "sockaddr.IfAddr", .fields = kAddressNames, .text = [](const Value& value) {
        return fmt::format("{}/{} {{{}}}", value.items()[1].text(), value.items()[2].integer(),
                           value.items()[0].text());
    }};
constexpr Type kAddresses{.kind = Kind::List, .name = "sockaddr.IfAddrs", .element = &kAddress};

const std::string& name_of(const Value& address) {
    return address.items()[0].text();
}
Ip ip_of(const Value& address) {
    return *read_ip(address.items()[1].text());
}
int prefix_of(const Value& address) {
    return static_cast<int>(address.items()[2].integer());
}
bool has_flag(const Value& address, const std::string& flag) {
    const auto flags = split_text(address.items()[3].text(), "|");
    return std::find(flags.begin(), flags.end(), flag) != flags.end();
}
bool on_default(const Value& address) {
    return address.items()[4].boolean();
}

const List& addresses_in(const Value& value) {
    if (value.exists() && !value.is(kAddresses))
        throw Failure{
            fmt::format("wrong type for value; expected {}; got {}", kAddresses.name, value.type().name)};
    return value.items();
}

template <class Keep>
Value only(const List& all, Keep keep) {
    List out;
    std::copy_if(all.begin(), all.end(), std::back_inserter(out), keep);
    return {std::move(out), kAddresses};
}

// ---- the `include` and `exclude` filters

bool flag_fits(const Value& address, const std::string& wanted) {
    const auto flag = to_lower(wanted);
    const auto ip = ip_of(address);
    if (flag == "forwardable") return is_forwardable(ip);
    if (flag == "down") return !has_flag(address, "up");
    if (flag == "global unicast") return is_forwardable(ip);
    if (flag == "link-local unicast") return within_any(ip, {"169.254.0.0/16", "fe80::/10"});
    if (flag == "unspecified") return ip.value == 0;
    for (const auto* known : {"up", "broadcast", "loopback", "multicast", "point-to-point"})
        if (flag == known) return has_flag(address, flag == "point-to-point" ? "pointtopoint" : flag);
    throw Failure{fmt::format("unknown interface flag: {}", go_quoted(wanted))};
}

bool type_fits(const Value& address, const std::string& wanted) {
    const auto type = to_lower(wanted);
    if (type == "ip") return true;
    if (type == "ipv4" || type == "ipv6") return (ip_of(address).size == 128) == (type == "ipv6");
    if (type == "unix") return false;
    throw Failure{fmt::format("unable to build list of types: {}", go_quoted(wanted))};
}

bool rfc_fits(const Value& address, const std::string& number) {
    const auto ip = ip_of(address);
    if (number == "1918") return within_any(ip, {"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"});
    if (number == "4193") return within(ip, "fc00::/7");
    if (number == "6598") return within(ip, "100.64.0.0/10");
    if (number == "6890") return is_private(ip);
    throw Failure{fmt::format("unsupported RFC: {}: expected 1918, 4193, 6598 or 6890", number)};
}

template <bool kInclude>
Value filtered(Call& c) {
    const auto field = to_lower(c.text(0));
    const auto& wanted = c.text(1);
    const auto choices = split_text(wanted, "|");
    auto any = [&](auto fits) {
        return [&choices, fits](const Value& address) {
            check_time();
            return std::any_of(choices.begin(), choices.end(),
                               [&](const auto& choice) { return fits(address, choice); });
        };
    };
    std::function<bool(const Value&)> fits;
    if (field == "name" || field == "address")
        fits = [pattern = regex(wanted), field](const Value& address) {
            return value_of(pattern.matches(field == "name" ? name_of(address) : address.items()[1].text()));
        };
    else if (field == "network")
        fits = any(
            [](const Value& address, const std::string& network) { return within(ip_of(address), network); });
    else if (field == "type")
        fits = any(type_fits);
    else if (field == "rfc" || field == "rfcs")
        fits = any(rfc_fits);
    else if (field == "size")
        fits = [bits = parse_uint(trim_any(wanted, "/", Ends::Left))](const Value& address) {
            return bits && static_cast<int>(*bits) == prefix_of(address);
        };
    else if (field == "flag" || field == "flags")
        fits = [&](const Value& address) {  // all flags must match
            return std::all_of(choices.begin(), choices.end(),
                               [&](const auto& flag) { return flag_fits(address, flag); });
        };
    else
        throw Failure{
            fmt::format("invalid {} selector {}: expected address, flags, name, network, rfc, size or type",
                        kInclude ? "include" : "exclude", go_quoted(c.text(0)))};
    return only(addresses_in(c[2]), [&](const Value& address) { return fits(address) == kInclude; });
}

// ---- sorting

int compare_by(const std::string& field, const Value& a, const Value& b) {
    auto order = [](const auto& x, const auto& y) { return x < y ? -1 : y < x ? 1 : 0; };
    if (field == "address")
        return order(std::pair(ip_of(a).size, ip_of(a).value), std::pair(ip_of(b).size, ip_of(b).value));
    if (field == "default") return order(!on_default(a), !on_default(b));
    if (field == "name") return order(name_of(a), name_of(b));
    if (field == "private") return order(!is_private(ip_of(a)), !is_private(ip_of(b)));
    if (field == "size") return order(prefix_of(a) - ip_of(a).size, prefix_of(b) - ip_of(b).size);
    if (field == "type") return order(ip_of(a).size, ip_of(b).size);
    if (field == "port") return 0;
    throw Failure{fmt::format("unknown sort type: {}", go_quoted(field))};
}

List sorted(List all, const std::string& by) {
    const auto fields = split_text(to_lower(by), ",");
    for (const auto& field : fields)
        if (!all.empty()) compare_by(trim_any(trim_space(field), "+-", Ends::Left), all[0], all[0]);
    std::stable_sort(all.begin(), all.end(), [&](const Value& a, const Value& b) {
        for (const auto& field : fields) {
            const auto name = trim_space(field);
            const int order = compare_by(trim_any(name, "+-", Ends::Left), a, b);
            if (order != 0) return starts_with(name, "-") ? order > 0 : order < 0;
        }
        return false;
    });
    return all;
}

// ---- address attributes

std::string attribute(const std::string& name, const Value& address) {
    const auto ip = ip_of(address);
    const auto prefix = prefix_of(address);
    const Ip network{ip.value & ip.mask(prefix), ip.size},
        last{network.value | (ip.all() & ~ip.mask(prefix)), ip.size};
    const bool single = prefix >= ip.size - 1;  // /31 and /32 reserve no network or broadcast address
    const auto field = to_lower(name);
    if (field == "name") return name_of(address);
    if (field == "flags") return address.items()[3].text();
    if (field == "address" || field == "host") return ip_text(ip);
    if (field == "string") return prefix == ip.size ? ip_text(ip) : fmt::format("{}/{}", ip_text(ip), prefix);
    if (field == "type") return ip.size == 128 ? "IPv6" : "IPv4";
    if (field == "network")
        return prefix == ip.size ? ip_text(network) : fmt::format("{}/{}", ip_text(network), prefix);
    if (field == "netmask") return ip_text({ip.mask(prefix), ip.size});
    if (field == "mask_bits") return std::to_string(prefix);
    if (field == "broadcast" && ip.size == 32) return ip_text(last);
    if (field == "first_usable")
        return ip_text({network.value + (single || ip.size == 128 ? 0 : 1), ip.size});
    if (field == "last_usable") return ip_text({last.value - (single || ip.size == 128 ? 0 : 1), ip.size});
    if (field == "uint32" && ip.size == 32) return std::to_string(static_cast<uint32_t>(ip.value));
    if (field == "size" && ip.size - prefix < 64) return std::to_string(uint64_t{1} << (ip.size - prefix));
    throw Failure{fmt::format("unsupported attribute name {}", go_quoted(name))};
}

std::string joined(const List& all, const std::string& name, std::string_view between) {
    std::string out;
    for (const auto& address : all)
        append_text(out, std::string(&address == all.data() ? "" : between) + attribute(name, address));
    return out;
}

Value attr(Call& c) {
    if (c[1].is(kAddress)) return attribute(c.text(0), c[1]);
    const auto& all = addresses_in(c[1]);
    return all.empty() ? "" : attribute(c.text(0), all[0]);
}

Value math(Call& c) {
    const auto& by = c.text(1);
    const auto operation = to_lower(c.text(0));
    const auto number = parse_int64(by, 10);
    const bool sign = starts_with(by, "+") || starts_with(by, "-");
    if (!number)
        throw Failure{
            fmt::format("unable to convert {} to int for operation {}", go_quoted(by), go_quoted(c.text(0)))};
    if (!sign && operation != "mask")
        throw Failure{fmt::format("sign (+/-) is required for operation {}", go_quoted(c.text(0)))};
    List out;
    for (const auto& address : addresses_in(c[2])) {
        auto fields = address.items();
        auto ip = ip_of(address);
        int prefix = prefix_of(address);
        const auto hosts = ip.all() & ~ip.mask(prefix);
        const auto step = static_cast<Bits>(static_cast<__int128>(*number));
        if (operation == "address") {
            ip.value = (ip.value + step) & ip.all();
        } else if (operation == "network") {
            // A positive offset counts from the network's start, a negative one from its end.
            ip.value = (ip.value & ip.mask(prefix)) | ((*number < 0 ? hosts + 1 + step : step) & hosts);
        } else if (operation == "mask" && *number >= 0 && *number <= ip.size) {
            ip.value &= ip.mask(static_cast<int>(*number));
            prefix = std::min(prefix, static_cast<int>(*number));
        } else {
            throw Failure{
                fmt::format("unsupported math operation: {} {}", go_quoted(c.text(0)), go_quoted(by))};
        }
        fields[1] = ip_text(ip);
        fields[2] = prefix;
        out.emplace_back(std::move(fields), kAddress);
    }
    return {std::move(out), kAddresses};
}

Value offset(Call& c) {
    const auto& all = addresses_in(c[1]);
    const auto size = static_cast<int64_t>(all.size());
    const auto from = c.integer(0) < 0 ? size + c.integer(0) : c.integer(0);
    if (from < 0 || from > size) throw Failure{"unable to seek past the end of the interface array"};
    return {List(all.begin() + from, all.end()), kAddresses};
}

Value limit(Call& c) {
    const auto& all = addresses_in(c[1]);
    const auto count = std::clamp<int64_t>(c.integer(0), 0, static_cast<int64_t>(all.size()));
    return {List(all.begin(), all.begin() + count), kAddresses};
}

Value unique_by(Call& c) {
    std::string before;
    return only(addresses_in(c[1]), [&](const Value& address) {
        const auto now = attribute(c.text(0), address);
        return std::exchange(before, now) != now;
    });
}

// ---- functions that list addresses; the template's data (`.`) holds all of the machine's addresses

const List& all_of(Call& c) {
    return addresses_in(c.run.data);
}

template <bool kPrivate>
Value usable(Call& c) {
    const auto up = only(all_of(c), [](const Value& a) {
        return has_flag(a, "up") && is_forwardable(ip_of(a)) && is_private(ip_of(a)) == kPrivate;
    });
    return {sorted(up.items(), "default,type,size"), kAddresses};
}

Value of_interface(Call& c) {
    const auto found =
        only(all_of(c), [&](const Value& a) { return name_of(a) == c.text(0) && is_forwardable(ip_of(a)); });
    return {sorted(found.items(), "type,size"), kAddresses};
}

template <Value (*kFind)(Call&), bool kAll>
Value ips(Call& c) {
    const auto found = kFind(c).items();
    return kAll || found.empty() ? joined(found, "address", " ") : attribute("address", found[0]);
}

constexpr Function kSockaddrFunctions[] = {
    {"GetAllInterfaces", "", [](Call& c) { return c.run.data; }},
    {"GetDefaultInterfaces", "", [](Call& c) { return only(all_of(c), on_default); }},
    {"GetPrivateInterfaces", "", usable<true>},
    {"GetPublicInterfaces", "", usable<false>},
    {"GetPrivateIP", "", ips<usable<true>, false>},
    {"GetPrivateIPs", "", ips<usable<true>, true>},
    {"GetPublicIP", "", ips<usable<false>, false>},
    {"GetPublicIPs", "", ips<usable<false>, true>},
    {"GetInterfaceIP", "s", ips<of_interface, false>},
    {"GetInterfaceIPs", "s", ips<of_interface, true>},
    {"include", "ssv", filtered<true>},
    {"exclude", "ssv", filtered<false>},
    {"sort", "sv",
     [](Call& c) -> Value {
         return {sorted(addresses_in(c[1]), c.text(0)), kAddresses};
     }},
    {"attr", "sv", attr},
    {"Attr", "sv", attr},
    {"join", "ssv", [](Call& c) -> Value { return joined(addresses_in(c[2]), c.text(0), c.text(1)); }},
    {"limit", "iv", limit},
    {"offset", "iv", offset},
    {"unique", "sv", unique_by},
    {"math", "ssv", math},
};

}  // namespace

Result<std::string> expand_sockaddr(const std::string& text, const std::vector<InterfaceAddress>& addresses) {
    List all;
    for (const auto& one : addresses) {
        std::string flags;
        auto flag = [&](bool has, std::string_view name) {
            if (has) (flags += flags.empty() ? "" : "|") += name;
        };
        flag(one.up, "up");
        flag(one.broadcast, "broadcast");
        flag(one.loopback, "loopback");
        flag(one.point_to_point, "pointtopoint");
        flag(one.multicast, "multicast");
        all.emplace_back(List{one.interface, one.ip, one.prefix, flags, one.default_route}, kAddress);
    }
    const Value dot(std::move(all), kAddresses);
    DROVER_TRY(const auto parsed, Template::parse(text, {}, {builtin_functions(), kSockaddrFunctions}));
    DROVER_TRY(auto out, parsed.render(nullptr, dot));
    return std::move(out.text);
}

}  // namespace drover::templates
