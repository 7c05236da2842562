// SPDX-License-Identifier: Apache-2.0
// Finds and clears the protobuf fields that have the `(server_set)` option. Nested messages are searched too,
// unless they are map values.
#pragma once

namespace google::protobuf {
class Message;
}

namespace drover::model {

bool has_server_fields(const google::protobuf::Message& message);
void clear_server_fields(google::protobuf::Message& message);

}  // namespace drover::model
