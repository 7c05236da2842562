// SPDX-License-Identifier: Apache-2.0
// Carries an ErrorReason between processes, by name: in the details of a cluster RPC's status, and in a
// header of an HTTP response. This is also the only code that derives a reason from a message.
#pragma once
#include <string_view>

#include "base/error_reason.h"

namespace drover::ports {

inline constexpr std::string_view kReasonHeader = "X-Drover-Error-Reason";

// Returns "" for None. Names are part of the API, and never change.
std::string_view reason_name(ErrorReason reason);
// Returns the reason with this name. If there is none, translates the message: older servers and agents send
// no name, and neither do plugins, gossip packets and WebSocket close frames.
ErrorReason decode_reason(std::string_view name, std::string_view message);

}  // namespace drover::ports
