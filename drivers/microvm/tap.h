// SPDX-License-Identifier: Apache-2.0
// Hands the interface of an allocation's network namespace to a guest. Traffic control rules redirect frames
// between the interface and a tap device, and the guest takes the interface's addresses, so the host's port
// mappings and firewall need no change.
#pragma once
#include <array>

#include "drivers/microvm/channel.h"
#include "drivers/microvm/launch.h"
#include "drover/directory.h"

namespace drover::microvm {

struct Interface {
    std::string name;
    std::array<uint8_t, 6> mac{};
    uint32_t mtu = 0;
    std::vector<Prefix> addresses;
    std::vector<RouteInfo> routes;  // those without a gateway come first

    std::string mac_text() const;
};

std::string tap_name(const std::string& task_id);

// Returns the tc(8) commands for the redirection. A guest's kernel can send any frame, so they pass only
// those that an unprivileged container could send: with its own addresses, and without router advertisements.
std::string redirect_commands(const Interface& interface, const std::string& tap);

// Creates the launch's tap for the user `owner` in this process's network namespace, and redirects the
// namespace's interface to it. Returns nullopt if there is only a loopback interface.
Result<std::optional<Interface>> attach_tap(const Launch& launch, uint32_t owner);
// Returns the interface to the namespace, and deletes the tap. Does nothing if the tap or the namespace does
// not exist. An empty `network_namespace` is this process's.
Status detach_tap(const std::string& tap, const std::string& tc, const std::string& network_namespace = "");

Result<UniqueFd> open_tap(const std::string& name);

}  // namespace drover::microvm
