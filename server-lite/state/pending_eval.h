// SPDX-License-Identifier: Apache-2.0
// Builds evaluations in code that has no Runtime. Other code uses replica/new_evals.h.
#pragma once
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::server {

inline model::Evaluation pending_eval(const model::Job& job, std::string_view trigger, std::string id) {
    model::Evaluation eval;
    eval.set_id(std::move(id));
    eval.set_namespace_(job.namespace_());
    eval.set_priority(job.priority());
    eval.set_type(job.type());
    eval.set_triggered_by(std::string(trigger));
    eval.set_job_id(job.id());
    eval.set_job_modify_index(job.job_modify_index());
    eval.set_status(std::string(model::kEvalStatusPending));
    return eval;
}

}  // namespace drover::server
