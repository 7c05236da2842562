// SPDX-License-Identifier: Apache-2.0
// One TCP connection to a port of an allocation, for `alloc port-forward`. It looks like a program: what the
// port sends is stdout, stdin goes to the port, either may be closed alone, and after both it exits with 0.
// The caller never names an address: only the allocation's own ports and its own loopback can be reached.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/io_context.hpp>

#include "ports/exec_session.h"

namespace drover::model {
class Allocation;
}

namespace drover::agent {

struct PortTarget {
    std::string netns;                   // empty: the node's network
    std::vector<std::string> addresses;  // tried in this order
    uint16_t port = 0;
};

// `port` is a label or a number; `netns` the allocation's network namespace, or empty when it has none. Pure.
Result<PortTarget> find_port_target(const model::Allocation& alloc, const std::string& netns,
                                    const std::string& port);

// Blocks until it is connected, for some seconds at most. The rest happens on `io`.
Result<std::unique_ptr<ports::ExecSession>> relay_port(const PortTarget& target, boost::asio::io_context& io);
// One that is over at once, for who only asks whether there is such a port.
std::unique_ptr<ports::ExecSession> relay_nothing(boost::asio::io_context& io);

}  // namespace drover::agent
