// SPDX-License-Identifier: Apache-2.0
#pragma once
#include "proto/model/resources.pb.h"

namespace drover::model {

// Calls fn(ip, port) for each port that an allocation does not share: those of the group's network, and of
// deprecated task networks.
template <class Fn>
void each_held_port(const AllocatedResources& resources, Fn&& fn) {
    const auto is_shared = [&](const std::string& label) {
        for (const auto& network : resources.shared().networks())
            for (const auto& port : network.reserved_ports())
                if (port.ignore_collision() && port.label() == label) return true;
        return false;
    };
    for (const auto& port : resources.shared().ports())
        if (!is_shared(port.label())) fn(port.host_ip(), port.value());
    const auto visit = [&](const NetworkResource& network) {
        for (const auto& port : network.reserved_ports())
            if (!port.ignore_collision()) fn(network.ip(), port.value());
        for (const auto& port : network.dynamic_ports()) fn(network.ip(), port.value());
    };
    if (resources.shared().ports().empty())
        for (const auto& network : resources.shared().networks()) visit(network);
    for (const auto& [name, task] : resources.tasks())
        for (const auto& network : task.networks()) visit(network);
}

}  // namespace drover::model
