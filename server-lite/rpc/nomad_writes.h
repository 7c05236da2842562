// SPDX-License-Identifier: Apache-2.0
// Completes a write by Nomad's client with the stored settings that it cannot know (lib/model/own_fields.h).
// Authorization and validation then apply to the merged object.
#pragma once
#include <memory>

#include "model/own_fields.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct MergedWrite {
    std::shared_ptr<const google::protobuf::Message> request;
    model::OwnFields fields = {};
};

// Returns any other request unchanged.
MergedWrite merge_nomad_write(const State& state, std::shared_ptr<const google::protobuf::Message> request);
// Names them in the response's warnings or in a validation error, or else in the log.
void report_own_fields(const model::OwnFields& fields,
                       Result<std::unique_ptr<google::protobuf::Message>>& result);

}  // namespace drover::server
