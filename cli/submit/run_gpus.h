// SPDX-License-Identifier: Apache-2.0
// Which GPUs a submitted run may get, and which it got.
#pragma once
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {

std::string gpu_model_pattern(const RunSpec& spec);  // a regular expression
int64_t least_gpu_memory_mb(const RunSpec& spec);

// Returns true if the namespace's node pool has a whole compute card that suits the run. Returns false if the
// token may not list nodes.
bool has_whole_gpus(api::Client& client, const RunSpec& spec, const model::Namespace& ns);

// Returns text such as "2 x NVIDIA H100", or "" if the allocation has no GPU.
std::string describe_given_gpus(const model::Allocation& alloc);

}  // namespace drover::cli
