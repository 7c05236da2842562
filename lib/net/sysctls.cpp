// SPDX-License-Identifier: Apache-2.0
#include "net/sysctls.h"

#include "base/files.h"
#include "base/strings.h"

namespace drover::net {
namespace {

// With accept_ra = 1, an interface ignores router advertisements once it forwards, and the kernel deletes the
// default routes that it has learned. With 2, it keeps both.
Status keep_router_advertisements() {
    DROVER_TRY(const auto interfaces, list_dir("/proc/sys/net/ipv6/conf"));
    for (const auto& name : interfaces) {
        const auto dir = "ipv6/conf/" + name;
        if (get_sysctl(dir + "/accept_ra").value_or("") != "1" ||
            get_sysctl(dir + "/forwarding").value_or("") != "0")
            continue;
        const auto changed = set_sysctl(dir + "/accept_ra", "2");
        if (!changed && changed.error().code() != Code::NotFound) return changed;
    }
    return {};
}

}  // namespace

Result<std::string> get_sysctl(const std::string& name) {
    DROVER_TRY(const auto text, read_file("/proc/sys/net/" + name));
    return std::string(trim(text));
}

// Reads first, because some writes reset other settings or visit every interface.
Status set_sysctl(const std::string& name, const std::string& value) {
    DROVER_TRY(const auto current, get_sysctl(name));
    return current == value ? Status() : write_file("/proc/sys/net/" + name, value);
}

Status enable_forwarding(const std::string& bridge, bool ipv6_too) {
    // A task must not become the host's router.
    if (const auto setting = "ipv6/conf/" + bridge + "/accept_ra"; get_sysctl(setting))
        DROVER_CHECK(set_sysctl(setting, "0"));
    DROVER_CHECK(set_sysctl("ipv4/ip_forward", "1"));
    DROVER_CHECK(set_sysctl("ipv4/conf/" + bridge + "/forwarding", "1"));
    if (!ipv6_too) return {};
    DROVER_CHECK(set_sysctl("ipv6/conf/" + bridge + "/disable_ipv6", "0"));
    if (get_sysctl("ipv6/conf/all/forwarding").value_or("") == "1") return {};
    DROVER_CHECK(keep_router_advertisements());
    return set_sysctl("ipv6/conf/all/forwarding", "1");
}

Status enable_loopback_nat(const std::string& bridge) {
    return set_sysctl("ipv4/conf/" + bridge + "/route_localnet", "1");
}

}  // namespace drover::net
