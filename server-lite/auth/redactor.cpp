// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/redactor.h"

namespace drover::server {

const Caller* Redactor::caller() const {
    if (!caller_) {
        const auto found = callers_.of(state_, secret_);
        caller_ = found ? *found : nullptr;
    }
    return caller_->get();
}

bool Redactor::reads(const std::string& ns) const {
    static const auto kNeed = acl::RequiredCapability::parse("read-job").value();
    return caller() && caller()->rights.may(kNeed, ns);
}

bool Redactor::reads_alloc(const std::string& id) const {
    if (const auto record = state_.alloc(id)) return reads(record->alloc->namespace_());
    // The allocation was garbage-collected, so its namespace is unknown.
    return caller() && caller()->rights.management();
}

bool Redactor::reads_nodes() const {
    static const auto kNeed = acl::RequiredCapability::parse("node:read").value();
    return caller() && caller()->rights.may(kNeed);
}

void Redactor::hide_nodes(model::Evaluation& eval) const {
    if (eval.failed_tg_allocs().empty() || reads_nodes()) return;
    const auto about_nodes = [](const auto& shortage) { return !shortage.what().starts_with("gang "); };
    for (auto& [group, metric] : *eval.mutable_failed_tg_allocs()) {
        auto& shortages = *metric.mutable_shortages();
        shortages.erase(std::remove_if(shortages.begin(), shortages.end(), about_nodes), shortages.end());
    }
}

}  // namespace drover::server
