// SPDX-License-Identifier: Apache-2.0
// Temporary files for request bodies that are too large for memory.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/files.h"

namespace drover::api {

// Creates an unlinked file in `dir`, or in the system's temporary directory if `dir` is empty.
Result<UniqueFd> make_body_file(const std::string& dir);

}  // namespace drover::api
