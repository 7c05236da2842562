// SPDX-License-Identifier: Apache-2.0
// Feature levels let different drover versions run in one cluster. Each agent announces the highest level
// that it supports, and the schema option `(model.feature)` gives the level that a field needs. See
// docs/operating/upgrades.md.
#pragma once
#include <cstdint>
#include <string>

namespace google::protobuf {
class Message;
}

namespace drover::model {

inline constexpr uint32_t kBaseFeatureLevel = 1;  // assumed for drover 0.1.0, which announces no level
inline constexpr uint32_t kFeatureLevel = 5;      // the highest level that this build supports

struct RequiredLevel {
    uint32_t server = kBaseFeatureLevel;
    uint32_t client = kBaseFeatureLevel;
    std::string feature;  // name of the field that requires the level in `server`, for error messages
};

// Returns the feature levels that servers and clients must support to handle `message`. Each is the highest
// level required by any field that is set, including nested fields.
RequiredLevel required_level(const google::protobuf::Message& message);

}  // namespace drover::model
