// SPDX-License-Identifier: Apache-2.0
// Nomad's servers write default identities and constraints into a job, where drover applies them at run time.
// A job that was copied from Nomad as JSON therefore has parts that its job file lacks.
#pragma once
#include "proto/agent/config.pb.h"
#include "proto/model/job.pb.h"

namespace drover::server {

// Copies those parts from `stored` to its canonicalized update `job`, so that they do not count as changes.
// Copies only what is equivalent to this server's defaults.
void keep_nomad_defaults(const agentconfig::AgentConfig& config, const model::Job& stored, model::Job& job);

}  // namespace drover::server
