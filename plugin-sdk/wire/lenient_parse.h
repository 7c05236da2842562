// SPDX-License-Identifier: Apache-2.0
// Parses a message from a plugin that may not have repaired its own text (see text_wire.h).
#pragma once
#include <string>

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace drover::sdk::wire {

enum class Parsed { Intact, Repaired, Malformed };

// Replaces `message` with the serialized one. Bytes of string fields that are not UTF-8 become U+FFFD.
Parsed parse_leniently(std::string bytes, google::protobuf::Message& message);

}  // namespace drover::sdk::wire
