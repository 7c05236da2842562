// SPDX-License-Identifier: Apache-2.0
// Converts Raft messages and configurations to and from proto/raft/peer.proto.
#pragma once
#include <optional>
#include <string>

#include "server-lite/log/raft/message.h"

namespace drover::raftwire {
class Envelope;
}

namespace drover::server::raft {

void to_wire(const Message& message, raftwire::Envelope& out);
// Decodes a Raft message. Returns nullopt if the envelope has no body, or one that only a newer release
// knows.
std::optional<Message> from_wire(raftwire::Envelope& envelope);

std::string encode_members(const Members& members);
std::optional<Members> decode_members(std::string_view bytes);

}  // namespace drover::server::raft
