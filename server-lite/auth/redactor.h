// SPDX-License-Identifier: Apache-2.0
// Removes references to objects that the caller may not read from a response. Preemption and the batch queue
// span namespaces, so a readable object can refer to an unreadable one. Create one Redactor per response.
#pragma once
#include <optional>

#include "server-lite/auth/token_resolver.h"

namespace drover::server {

class Redactor {
 public:
    Redactor(TokenResolver& resolver, const State& state, const std::string& secret)
        : resolver_(resolver), state_(state), secret_(secret) {}

    bool can_read_jobs(const std::string& ns) const;
    // These three apply the rules of run_owner.h.
    JobPtr visible(JobPtr job) const;
    model::Job redact_job(model::Job job) const;
    Status check_access(const model::Job& job) const;
    // Returns an allocation or stub without the IDs of allocations that the caller may not read.
    template <class Alloc>
    Alloc redact(Alloc alloc) const {
        const auto hidden = [this](const std::string& id) { return !can_read_alloc(id); };
        auto& victims = *alloc.mutable_preempted_allocations();
        victims.erase(std::remove_if(victims.begin(), victims.end(), hidden), victims.end());
        if (const auto& by = alloc.preempted_by_allocation(); !by.empty() && hidden(by)) {
            if (alloc.desired_description().ends_with(by)) alloc.set_desired_description("Preempted");
            alloc.clear_preempted_by_allocation();
        }
        if constexpr (requires { alloc.has_job(); })
            if (alloc.has_job()) *alloc.mutable_job() = redact_job(std::move(*alloc.mutable_job()));
        return alloc;
    }
    bool can_read_nodes() const;
    // Removes node details from placement failures, unless the caller may read nodes.
    void redact_nodes(model::Evaluation& eval) const;

 private:
    const Caller* caller() const;  // null if the secret is invalid
    bool can_read_alloc(const std::string& id) const;

    TokenResolver& resolver_;
    const State& state_;
    const std::string& secret_;
    mutable std::optional<CallerPtr> caller_;  // resolved lazily: most responses do not need it
};

}  // namespace drover::server
