// SPDX-License-Identifier: Apache-2.0
// Relays one TCP connection to an allocation's port, for `alloc port-forward`. It is modelled as an exec
// session: stdin goes to the port, stdout comes from it, and the exit code is 0 once both are closed. The
// caller cannot choose an address, so only the allocation's own ports and loopback interface are reachable.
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
    std::string netns;                   // empty for the host network
    std::vector<std::string> addresses;  // tried in this order
    uint16_t port = 0;
};

// Resolves `port`, a label or a number. `netns` is the allocation's network namespace, or empty if it has
// none.
Result<PortTarget> find_port_target(const model::Allocation& alloc, const std::string& netns,
                                    const std::string& port);

// Connects to `target`, which may block for a few seconds, and returns a session that relays the connection
// on `io`.
Result<std::unique_ptr<ports::ExecSession>> relay_port(const PortTarget& target, boost::asio::io_context& io);
// Returns a session that ends immediately, for requests that only check whether the port exists.
std::unique_ptr<ports::ExecSession> empty_session(boost::asio::io_context& io);

}  // namespace drover::agent
