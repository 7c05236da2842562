// SPDX-License-Identifier: Apache-2.0
// The gossip wire format: a 4-byte magic, a version, an encryption flag and the packet. A datagram is one
// frame; on a stream, each frame has a length prefix.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "proto/gossip/gossip.pb.h"
#include "server-lite/membership/gossip_io/keys.h"

namespace drover::server::gossip {

Result<std::string> encode(const Packet& packet, const Keys& keys);
// Decrypts and parses a frame. A server with keys accepts no plaintext except refusals, which change no state
// and explain a key mismatch. Errors use few distinct messages, so that their logging can be throttled.
Result<Packet> decode(std::string_view frame, const Keys& keys);
std::string refusal(const Error& error);  // encodes the error as a plaintext frame

}  // namespace drover::server::gossip
