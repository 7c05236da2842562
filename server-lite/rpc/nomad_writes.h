// SPDX-License-Identifier: Apache-2.0
// Completes a write by Nomad's client with the stored settings that it cannot know (lib/model/own_fields.h).
// Authorization and validation then apply to the merged object.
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
// Names them in the response's warnings or in a validation error, or else in the log.
void report_kept_fields(const std::set<std::string>& kept,
                        Result<std::unique_ptr<google::protobuf::Message>>& result);

}  // namespace drover::server
