// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/redactor.h"

#include "model/shortages.h"
#include "server-lite/auth/run_owner.h"

namespace drover::server {

const Caller* Redactor::caller() const {
    if (!caller_) {
        const auto found = resolver_.resolve(state_, secret_);
        caller_ = found ? *found : nullptr;
    }
    return caller_->get();
}

bool Redactor::can_read_jobs(const std::string& ns) const {
    static const auto kNeed = acl::RequiredCapability::parse("read-job").value();
    return caller() && caller()->rights.may(kNeed, ns);
}

Status Redactor::check_access(const model::Job& job) const {
    if (!maps_users(state_, job.namespace_())) return {};  // spares the lookup of the token
    return caller() != nullptr ? check_run_access(state_, *caller(), job) : permission_denied();
}

JobPtr Redactor::visible(JobPtr job) const {
    return !job || check_access(*job) ? job : std::make_shared<const model::Job>(redact_job(*job));
}

model::Job Redactor::redact_job(model::Job job) const {
    if (!check_access(job)) remove_private_parts(job);
    return job;
}

bool Redactor::can_read_alloc(const std::string& id) const {
    if (const auto record = state_.alloc(id)) return can_read_jobs(record->alloc->namespace_());
    // The allocation was garbage-collected and its namespace is unknown, so require a management token.
    return caller() && caller()->rights.management();
}

bool Redactor::can_read_nodes() const {
    static const auto kNeed = acl::RequiredCapability::parse("node:read").value();
    return caller() && caller()->rights.may(kNeed);
}

void Redactor::redact_nodes(model::Evaluation& eval) const {
    if (eval.failed_tg_allocs().empty() || can_read_nodes()) return;
    const auto about_nodes = [](const auto& shortage) {
        const auto kind = model::shortage_kind(shortage);
        return kind != model::ShortageKind::Gang && kind != model::ShortageKind::Reserved &&
               kind != model::ShortageKind::QueueTurn && kind != model::ShortageKind::OtherNode;
    };
    for (auto& [group, metric] : *eval.mutable_failed_tg_allocs()) {
        auto& shortages = *metric.mutable_shortages();
        shortages.erase(std::remove_if(shortages.begin(), shortages.end(), about_nodes), shortages.end());
    }
}

}  // namespace drover::server
