// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/client_updates.h"

#include "model/status.h"
#include "server-lite/core.h"
#include "server-lite/scheduler/reconcile.h"

namespace drover::server {
namespace {

// An evaluation for each job that has something to repair, once a job.
void add_evals(const Core& core, const State& state, cmd::AllocClientUpdate& command) {
    const int64_t now = core.runtime.unix_now();
    std::set<JobId> done;
    for (const auto& update : command.allocs()) {
        const auto record = state.alloc(update.id());
        if (!record) continue;
        const bool is_back = record->brief.client_status == model::kAllocClientUnknown;
        const bool fails = update.client_status() == model::kAllocClientFailed &&
                           record->brief.client_status != model::kAllocClientFailed;
        if (!is_back && !fails) continue;
        const auto& alloc = *record->alloc;
        const auto job = state.job(alloc.namespace_(), alloc.job_id());
        if (job && is_back && done.insert({alloc.namespace_(), alloc.job_id()}).second)
            *command.add_evals() = core.new_eval(*job, model::kTriggerReconnect);
        if (!job || !fails || job->stop() || model::server_terminal(alloc) ||
            !alloc.followup_eval_id().empty())
            continue;
        const auto* group = model::find_group(*job, alloc.task_group());
        auto failed = alloc;
        failed.set_client_status(update.client_status());
        *failed.mutable_task_states() = update.task_states();
        if (!group || !reschedule_time(failed, *group, now)) continue;
        if (!done.insert({alloc.namespace_(), alloc.job_id()}).second) continue;
        *command.add_evals() = core.new_eval(*job, model::kTriggerRetryFailedAlloc);
    }
}

}  // namespace

void ClientUpdates::add(Updates allocs, Done done) {
    {
        std::lock_guard lock(mutex_);
        waiting_.push_back({std::move(allocs), std::move(done)});
        if (in_flight_) return;
        in_flight_ = true;
    }
    write();
}

// One entry with what has gathered, as far as it takes it; in_flight_ is ours.
void ClientUpdates::write() {
    cmd::Command command;
    auto& update = *command.mutable_alloc_client_update();
    std::vector<Done> waiting;
    {
        constexpr int kAllocsMax = 5000;
        std::lock_guard lock(mutex_);
        if (waiting_.empty()) {
            in_flight_ = false;
            return;
        }
        for (; !waiting_.empty() && update.allocs_size() < kAllocsMax; waiting_.pop_front()) {
            auto& report = waiting_.front();
            std::vector<model::Allocation*> taken(static_cast<size_t>(report.allocs.size()));
            report.allocs.ExtractSubrange(0, report.allocs.size(), taken.data());
            for (auto* alloc : taken) update.mutable_allocs()->AddAllocated(alloc);
            waiting.push_back(std::move(report.done));
        }
    }
    add_evals(core_, *core_.store.snapshot(), update);
    core_.propose(std::move(command), [this, waiting = std::move(waiting)](Result<uint64_t> index) {
        for (const auto& done : waiting) done(index);
        if (!core_.pool.post([this] { write(); })) {
            std::lock_guard lock(mutex_);
            in_flight_ = false;
        }
    });
}

}  // namespace drover::server
