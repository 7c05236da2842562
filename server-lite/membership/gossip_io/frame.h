// SPDX-License-Identifier: Apache-2.0
// A packet as it travels: four letters, a version, whether it is encrypted, and the packet. Each
// datagram is a frame; on a stream each stands after its length.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "proto/gossip/gossip.pb.h"
#include "server-lite/membership/gossip_io/keys.h"

namespace drover::server::gossip {

Result<std::string> encode(const Packet& packet, const Keys& keys);
// Errors say what is wrong with it, in few different texts. Of a server with keys only refusals are
// believed that are not encrypted: they change nothing, and tell somebody with a wrong key what is
// wrong.
Result<Packet> decode(std::string_view frame, const Keys& keys);
std::string refusal(const Error& error);  // a frame that says so, not encrypted

}  // namespace drover::server::gossip
