// SPDX-License-Identifier: Apache-2.0
// /v1/agent/host: the operating system, network, disks and environment of an agent, for debugging.
#include <mntent.h>
#include <sys/statvfs.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "api/routes/agent_diagnostics.h"
#include "api/routes/proxy.h"
#include "api/server/context.h"
#include "base/files.h"
#include "base/interfaces.h"
#include "base/json.h"
#include "proto/agent/config.pb.h"

namespace drover::api {
namespace {

constexpr uint64_t kHostFileBytesMax = 1 << 20;

// Any variable may hold a credential, so only the values of well-known ones are shown.
nlohmann::json host_environment() {
    static const std::set<std::string> kPublic = {"HOME",  "LANG", "LC_ALL", "LOGNAME", "PATH", "PWD",
                                                  "SHELL", "TERM", "TMPDIR", "TZ",      "USER"};
    auto variables = nlohmann::json::object();
    for (char** entry = environ; *entry != nullptr; ++entry) {
        const std::string text = *entry;
        const size_t equals = text.find('=');
        const auto name = text.substr(0, equals);
        variables[name] = kPublic.contains(name) ? text.substr(equals + 1) : "<redacted>";
    }
    return variables;
}

nlohmann::json host_addresses() {
    auto addresses = nlohmann::json::array();
    for (const auto& one : interface_addresses().value_or(std::vector<InterfaceAddress>()))
        addresses.push_back({{"name", one.interface},
                             {"address", one.ip},
                             {"mask_bits", std::to_string(one.prefix)},
                             {"string", fmt::format("{}/{}", one.ip, one.prefix)},
                             {"type", one.v6() ? "IPv6" : "IPv4"}});
    return addresses;
}

// Lists the root and the first mount of each block device. Network file systems could block.
nlohmann::json host_disks() {
    auto disks = nlohmann::json::object();
    const std::unique_ptr<FILE, int (*)(FILE*)> mounts(::setmntent("/proc/self/mounts", "r"), ::endmntent);
    std::set<std::string> devices;
    char buffer[4096];
    for (mntent entry{}; mounts && ::getmntent_r(mounts.get(), &entry, buffer, sizeof buffer);) {
        const std::string device = entry.mnt_fsname, path = entry.mnt_dir;
        const bool wanted = (device.starts_with("/dev/") && devices.insert(device).second) || path == "/";
        if (struct statvfs usage{}; wanted && ::statvfs(path.c_str(), &usage) == 0)
            disks[path] = {{"DiskMB", (usage.f_blocks * usage.f_frsize) >> 20},
                           {"UsedMB", ((usage.f_blocks - usage.f_bavail) * usage.f_frsize) >> 20}};
    }
    return disks;
}

void describe_own_host(const ExchangePtr& exchange) {
    const auto& config = exchange->services.options.agent.config;
    if (exchange->services.open && !(config && config()->enable_debug()))
        return exchange->fail(403, "Permission denied: without ACLs, this needs enable_debug = true");
    exchange->run_blocking([exchange, &config] {
        utsname os{};
        ::uname(&os);
        nlohmann::json host = {{"OS", fmt::format("{} {} {} {} {}", os.machine, os.nodename, os.release,
                                                  os.sysname, os.version)},
                               {"Network", host_addresses()},
                               {"ResolvConf", read_file("/etc/resolv.conf", kHostFileBytesMax).value_or("")},
                               {"Hosts", read_file("/etc/hosts", kHostFileBytesMax).value_or("")},
                               {"Environment", host_environment()},
                               {"Disk", host_disks()}};
        // As in Nomad, the response names the agent only if the request does.
        auto id = exchange->request.param_or("node_id", "");
        if (!exchange->request.param_or("server_id", "").empty())
            id = config()->name() + "." + config()->region();
        if (!id.empty()) host = {{"AgentID", id}, {"HostData", host}};
        exchange->reply_json(dump_json(host));
    });
}

}  // namespace

void describe_agent_host(const ExchangePtr& exchange) {
    route_to_agent(exchange, describe_own_host);
}

}  // namespace drover::api
