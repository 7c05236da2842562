// SPDX-License-Identifier: Apache-2.0
// What the configuration says about a node and would be wrong on any machine. The detectors rely on it.
#include "fingerprint/detector.h"
#include "fingerprint/fingerprint.h"

namespace drover::fingerprint {

Status check_config(const agentconfig::AgentConfig& config) {
    const auto& client = config.client();
    const auto& reserved = client.reserved();
    for (const auto& [name, amount] : {std::pair("cpu_total_compute", client.cpu_total_compute()),
                                       std::pair("memory_total_mb", client.memory_total_mb()),
                                       std::pair("disk_total_mb", client.disk_total_mb()),
                                       std::pair("disk_free_mb", client.disk_free_mb()),
                                       std::pair("reserved cpu", reserved.cpu()),
                                       std::pair("reserved memory", reserved.memory()),
                                       std::pair("reserved disk", reserved.disk())}) {
        if (amount < 0)
            return make_error(Code::InvalidArgument, "client: {} is {}, expected 0 or more", name, amount);
    }
    for (const auto& [name, ids] : {std::pair("reservable_cores", client.reservable_cores()),
                                    std::pair("reserved: cores", reserved.cores()),
                                    std::pair("reserved: reserved_ports", reserved.reserved_ports())})
        DROVER_CHECK(parse_id_list(ids).context(fmt::format("client: {}", name)));
    for (const auto& [name, dir] : {std::pair("common_plugin_dir", client.common_plugin_dir()),
                                    std::pair("host_volume_plugin_dir", client.host_volume_plugin_dir())})
        if (!dir.empty() && !dir.starts_with('/'))
            return make_error(Code::InvalidArgument, "client: {} is {:?}, expected an absolute path", name,
                              dir);
    const std::string& family = client.preferred_address_family();
    if (!family.empty() && family != "ipv4" && family != "ipv6")
        return make_error(Code::InvalidArgument, "client: preferred_address_family is \"{}\", expected ipv4 or ipv6",
                          family);
    DROVER_CHECK(check_retry_blocks(client));
    return check_host_networks(client);
}

}  // namespace drover::fingerprint
