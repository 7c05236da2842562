// SPDX-License-Identifier: Apache-2.0
// Explains the batch queue to users: who waits, why, and until when. Jobs without a reservation get a
// forecast that binds nobody, as far as a work limit allows. Pure.
#pragma once
#include "proto/cluster/queue.pb.h"
#include "server-lite/broker/batch_queue.h"

namespace drover::server {

struct QueueFilter {
    std::function<bool(const std::string&)> readable;  // the namespaces that count toward positions
    std::string ns = "*";                              // the namespace to list
    std::string job_id = {};                           // the job to list; all if empty
    // Jobs that wait for this reason are not listed. Without "capacity", no forecast relies on the forecasts
    // before it, which is much cheaper, and so only jobs with a reservation get an expected start.
    std::string omit_reason = {};
};

cluster::QueueStatus report_queue(const StatePtr& state, const std::vector<QueueEntry>& entries,
                                  const QueueFilter& filter, int64_t now);

}  // namespace drover::server
