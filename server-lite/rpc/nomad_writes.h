// SPDX-License-Identifier: Apache-2.0
// Completes a write by Nomad's client with the stored settings that it cannot know (lib/model/own_fields.h).
// This precedes authorization and validation, so both apply to the merged object.
#pragma once
#include <memory>
#include <set>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

struct MergedWrite {
    std::shared_ptr<const google::protobuf::Message> request;
    std::set<std::string> kept = {};  // the names of the settings
};

// Returns any other request unchanged.
MergedWrite merge_nomad_write(const State& state, std::shared_ptr<const google::protobuf::Message> request);
// Adds a warning to the response, or logs it if the response has no place for one.
void warn_of_kept_fields(const std::set<std::string>& kept, google::protobuf::Message& response);

}  // namespace drover::server
