// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/prefetch_watcher.h"

#include "base/clock.h"
#include "model/clock_skew.h"
#include "model/status.h"
#include "server-lite/replica/new_evals.h"

namespace drover::server {

void add_prefetch_eval(Runtime& runtime, const State& state, const model::Prefetch& request,
                       cmd::PrefetchUpdate& update) {
    const auto job = state.job(request.replacement().namespace_(), request.replacement().job_id());
    if (!job || job->job_modify_index() != request.job_modify_index()) return;
    const auto deployment = state.latest_deployment(job->namespace_(), job->id());
    *update.add_evals() = deployment && model::deployment_active(deployment->status())
                              ? deployment_eval(runtime, *job, *deployment)
                              : new_eval(runtime, *job, model::kTriggerRollingUpdate);
}

void PrefetchWatcher::begin(const State& state) {
    arm(state);
}

void PrefetchWatcher::arm(const State& state) {
    if (state.prefetches.size() > 0 && !armed_.exchange(true)) term_.after(kSecond, [this] { sweep(); });
}

void PrefetchWatcher::sweep() {
    constexpr int64_t kReportGrace = kMinute;  // for results that clients could not report without a leader
    armed_ = false;
    const auto state = replica_.store.snapshot();
    const int64_t now = replica_.runtime.unix_now();
    const int64_t leading_since = term_.steady_since();
    state->prefetches.each([&](std::string_view alloc_id, const RowPtr<Prefetches>& request) {
        const auto node = state->node(request->replacement().node_id());
        const bool inherited = request->replacement().create_time() < leading_since;
        const bool due = now >= request->deadline() && (!inherited || now >= leading_since + kReportGrace);
        cmd::Command command;
        auto& update = *command.mutable_prefetch_update();
        auto& result = *update.mutable_result();
        // A deadline from a clock that was ahead would hold the update back, so the request is made again.
        const bool misdated = model::is_in_future(request->replacement().create_time(), now);
        if (misdated || (request->status() == model::Prefetch::FAILED ? due : !node || !node_ready(*node))) {
            update.set_remove(true);
            add_prefetch_eval(replica_.runtime, *state, *request, update);
        } else if (request->status() == model::Prefetch::PENDING && due) {
            result.set_status(model::Prefetch::FAILED);
            result.set_error(
                fmt::format("not finished within {}{}{}",
                            format_duration(request->deadline() - request->replacement().create_time()),
                            request->error().empty() ? "" : "; last error: ", request->error()));
        } else {
            return;
        }
        result.set_alloc_id(std::string(alloc_id));
        result.set_replacement_id(request->replacement().id());
        term_.propose_quietly(std::move(command), "expire a prefetch");
    });
    arm(*state);
}

}  // namespace drover::server
