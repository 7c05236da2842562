// SPDX-License-Identifier: Apache-2.0
// Warns about a Consul agent that Nomad would use by default, but drover does not.
#pragma once
#include <boost/asio/io_context.hpp>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::agent {

// Without a `consul` block, sends one request without credentials to Consul's default address.
void warn_of_unused_consul(boost::asio::io_context& io, const agentconfig::AgentConfig& config);

}  // namespace drover::agent
