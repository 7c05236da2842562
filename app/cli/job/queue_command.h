// SPDX-License-Identifier: Apache-2.0
// `drover queue`, and the explanation of one job's wait that other commands print.
#pragma once
#include "cli/framework/support.h"
#include "proto/model/evaluation.pb.h"
#include "proto/model/queue.pb.h"
#include "proto/model/run.pb.h"

namespace drover::cli {

// Returns lines that say why the job waits and until when.
std::vector<std::string> wait_explanation(const model::QueuedJob& job, int64_t now_ns);

// Fetches and explains the job's queue position. Returns nothing if the job is not listed in the queue.
std::vector<std::string> queue_explanation(api::Client& client, const std::string& ns,
                                           const std::string& job_id, int64_t now_ns);

// Fetches and explains the queue position of a blocked evaluation's job. Returns nothing for other
// evaluations.
std::vector<std::string> queue_explanation(api::Client& client, const model::Evaluation& eval,
                                           int64_t now_ns);

// Returns a short explanation for each run that is in the queue, and an empty string for the others.
std::vector<std::string> queue_notes(api::Client& client, const std::vector<model::Run>& runs,
                                     int64_t now_ns);

}  // namespace drover::cli
