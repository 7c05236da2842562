// SPDX-License-Identifier: Apache-2.0
// The core's messages on the wire and on the disk (proto/raft/peer.proto).
#pragma once
#include <optional>
#include <string>

#include "server-lite/log/raft/message.h"

namespace drover::raftwire {
class Envelope;
}

namespace drover::server::raft {

void to_wire(const Message& message, raftwire::Envelope& out);
// Empty: of a newer release, or no message at all.
std::optional<Message> from_wire(raftwire::Envelope& envelope);

std::string encode_members(const Members& members);
std::optional<Members> decode_members(std::string_view bytes);

}  // namespace drover::server::raft
