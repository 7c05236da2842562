// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/restart_event.h"

namespace drover::server {
namespace {

constexpr const char* kAgentRestartText = "Agent is restarting";

}  // namespace

model::NodeEvent agent_restart_event(int64_t now) {
    model::NodeEvent event;
    event.set_message(kAgentRestartText);
    event.set_subsystem("Cluster");
    event.set_timestamp(now);
    return event;
}

bool agent_is_restarting(const model::Node& node) {
    const auto last = node.events().rbegin();
    return last != node.events().rend() && last->message() == kAgentRestartText &&
           last->create_index() == node.modify_index();
}

}  // namespace drover::server
