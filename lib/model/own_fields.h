// SPDX-License-Identifier: Apache-2.0
// Carries over the settings that Nomad's clients cannot express: the fields with the option `(not_in_nomad)`.
#pragma once
#include <set>
#include <string>

namespace google::protobuf {
class Message;
}

namespace drover::model {

// Names of settings.
struct OwnFields {
    std::set<std::string> kept;
    std::set<std::string> removed;  // with a block that may only have been renamed
};

// Copies those that `update` lacks from `stored`, unless their JSON key is in `cleared`. Repeated blocks
// correspond by their name or label. A block that `update` removes takes its settings with it.
OwnFields keep_own_fields(const google::protobuf::Message& stored, google::protobuf::Message& update,
                          const std::set<std::string>& cleared);

}  // namespace drover::model
