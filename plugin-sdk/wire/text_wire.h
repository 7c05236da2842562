// SPDX-License-Identifier: Apache-2.0
// Repairs the text in a message, since Protobuf refuses to parse a string field that is not UTF-8.
#pragma once

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace drover::sdk::wire {

// Replaces the invalid bytes in all string fields and map keys, at any depth. Leaves bytes fields unchanged.
void repair_text(google::protobuf::Message& message);

}  // namespace drover::sdk::wire
