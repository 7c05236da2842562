// SPDX-License-Identifier: Apache-2.0
// Applies a group's new count, and records the scaling event.
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {

Status job_scaling(StateWriter& w, const cmd::JobScaling& scaling) {
    constexpr int kEventsKept = 20;
    if (scaling.has_job()) DROVER_CHECK(job_upsert(w, scaling.job()));
    const auto key = job_key(scaling.namespace_(), scaling.job_id());
    if (!w.state().jobs.get(key)) return make_error(Code::NotFound, "job not found");
    // An unchanged count creates no version.
    if (scaling.has_failed_deployment() && w.state().jobs.get(key)->job_modify_index() == w.index()) {
        auto deployment = scaling.failed_deployment();
        deployment.set_job_modify_index(w.index());
        deployment.set_job_spec_modify_index(w.index());
        w.put_deployment(std::move(deployment));
    }
    const auto known = w.state().scaling.get(key);
    auto history = known ? *known : model::ScalingHistory();
    history.set_namespace_(scaling.namespace_());
    history.set_job_id(scaling.job_id());
    auto& events = *(*history.mutable_groups())[scaling.group()].mutable_events();
    const auto before = events;
    events.Clear();
    auto& event = *events.Add();
    event = scaling.event();
    event.set_time(w.time());
    event.set_create_index(w.index());
    for (int i = 0; i < std::min(before.size(), kEventsKept - 1); ++i) *events.Add() = before[i];
    w.put<Scaling>(std::make_shared<const model::ScalingHistory>(std::move(history)));
    return {};
}

}  // namespace drover::server
