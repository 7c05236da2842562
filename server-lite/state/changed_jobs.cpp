// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/changed_jobs.h"

namespace drover::server {

void ChangedJobs::Pending::add(const Change& change) {
    visit(change, [this]<class T>(T, const auto* before, const auto* after) {
        [[maybe_unused]] const auto& row = after ? *after : *before;
        if constexpr (std::is_same_v<T, Nodes>) {
            nodes.insert(row.id());
        } else if constexpr (std::is_same_v<T, Allocs>) {
            jobs.insert(job_key(row.brief.ns, row.brief.job_id));
        } else if constexpr (std::is_same_v<typename T::Row, model::Job>) {
            jobs.insert(Jobs::key(row));
            if (before && !before->parent_id().empty())
                jobs.insert(job_key(row.namespace_(), before->parent_id()));
            if (std::is_same_v<T, Jobs> && (!before || !after)) parents.insert(Jobs::key(row));
        } else if constexpr (requires { job_key(row.namespace_(), row.job_id()); }) {
            jobs.insert(job_key(row.namespace_(), row.job_id()));
        }
    });
}

void ChangedJobs::add(StatePtr state, const Changes& changes) {
    constexpr size_t kKeysMax = 50'000;
    const std::lock_guard lock(mutex_);
    state_.swap(state);
    for (const auto& change : changes) {
        if (!pending_) return;
        if (change.table == TableId::Namespaces || pending_->jobs.size() + pending_->nodes.size() > kKeysMax)
            pending_.reset();
        else if (change.table != TableId::UsageAccounts)
            pending_->add(change);
    }
}

void ChangedJobs::restart(StatePtr state) {
    const std::lock_guard lock(mutex_);
    state_.swap(state);
    pending_.reset();
}

ChangedJobs::Batch ChangedJobs::take() {
    std::unique_lock lock(mutex_);
    const StatePtr state = state_;
    auto pending = std::exchange(pending_, Pending());
    const uint64_t sequence = ++sequence_;
    lock.unlock();
    if (!pending) return {state, std::nullopt, sequence};

    Keys& jobs = pending->jobs;
    for (const auto& node : pending->nodes)
        state->allocs.each_in(Allocs::ByNode, node, [&](const AllocPtr& record) {
            jobs.insert(job_key(record->brief.ns, record->brief.job_id));
        });
    for (const auto& key : pending->parents)
        state->jobs.scan_prefix(key + "/",
                                [&](std::string_view child, const JobPtr&) { jobs.emplace(child); });
    for (const auto& key : jobs)
        if (const auto job = state->jobs.get(key); job && !job->parent_id().empty())
            jobs.insert(job_key(job->namespace_(), job->parent_id()));
    return {state, std::move(jobs), sequence};
}

}  // namespace drover::server
