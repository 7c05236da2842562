// SPDX-License-Identifier: Apache-2.0
// Gives a job that Nomad stored the form in which drover stores the same job file, so that submitting that
// file again changes nothing. server-lite/endpoints/job/nomad_defaults.h covers the differences that depend
// on the server's configuration.
#pragma once
#include "base/result.h"
#include "model/fwd.h"

namespace drover::migrate {

Status normalize_job(model::Job& job);

}  // namespace drover::migrate
