// SPDX-License-Identifier: Apache-2.0
// Prepares a message for a reply in Protobuf's own encoding, which must reveal no more than JSON does.
#pragma once

namespace google::protobuf {
class Message;
}

namespace drover::api {

// Clears, at any depth, the fields that JSON omits in some view, and those that this version does not know.
void keep_public_fields(google::protobuf::Message& message);

}  // namespace drover::api
