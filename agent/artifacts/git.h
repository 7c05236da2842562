// SPDX-License-Identifier: Apache-2.0
// Fetches Git artifacts by running git.
#pragma once
#include <string>

#include "agent/artifacts/run_confined.h"
#include "agent/artifacts/source.h"
#include "agent/artifacts/staging.h"
#include "base/result.h"

namespace drover::agent {

// Clones into the staging directory, running git in the sandbox `where`, and returns the work tree. Blocks.
Result<Directory> clone_repository(const Source& source, const Staging& staging, Sandbox where,
                                   bool insecure);

}  // namespace drover::agent
