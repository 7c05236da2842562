// SPDX-License-Identifier: Apache-2.0
// Which GPUs a submitted run may get, and which it got.
#pragma once
#include "cli/submit/node_offer.h"
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {

std::string model_pattern(const std::string& words);  // a regular expression
RunSpec::Device gpu_request(const RunSpec& spec);
int64_t least_gpu_memory_mb(const RunSpec& spec);
std::string gpu_indexes(int64_t count);  // "0,1,..."

// Confines the run to whole compute cards and devices, if its node pool has one that suits it.
void require_compute_cards(const NodeOffer& offer, RunSpec& spec);

// Returns text such as "2 x NVIDIA H100", or "" if the allocation has no accelerator.
std::string describe_given_gpus(const model::Allocation& alloc);

}  // namespace drover::cli
