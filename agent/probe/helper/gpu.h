// SPDX-License-Identifier: Apache-2.0
// Uses a GPU as a task would. `drover doctor -gpus` runs this inside its trial tasks.
#pragma once
#include <span>

#include "base/result.h"

namespace drover::agent {

// Opens the device files, and initializes `library`: "cuda", "rocm" or "none". Returns what worked.
Result<std::string> try_gpu(std::string_view library, std::span<char*> files);

}  // namespace drover::agent
