// SPDX-License-Identifier: Apache-2.0
// Finds and clears the fields that the schema marks `(server_set)`, at any depth except in map values.
#pragma once

namespace google::protobuf {
class Message;
}

namespace drover::model {

bool has_server_fields(const google::protobuf::Message& message);
void clear_server_fields(google::protobuf::Message& message);

}  // namespace drover::model
