// SPDX-License-Identifier: Apache-2.0
// Onlooker: what an object that the caller may read tells of other objects. Preemption and the batch queue
// reach across namespaces, and the caller learns only of those whose jobs it may read. Lives for one answer.
#pragma once
#include <optional>

#include "server-lite/auth/token_resolver.h"

namespace drover::server {

class Redactor {
 public:
    Redactor(TokenResolver& callers, const State& state, const std::string& secret)
        : callers_(callers), state_(state), secret_(secret) {}

    bool reads(const std::string& ns) const;
    // An allocation or its stub, without the ids of those that the caller may not read.
    template <class Alloc>
    Alloc shown(Alloc alloc) const {
        const auto hidden = [this](const std::string& id) { return !reads_alloc(id); };
        auto& victims = *alloc.mutable_preempted_allocations();
        victims.erase(std::remove_if(victims.begin(), victims.end(), hidden), victims.end());
        if (const auto& by = alloc.preempted_by_allocation(); !by.empty() && hidden(by)) {
            if (alloc.desired_description().ends_with(by)) alloc.set_desired_description("Preempted");
            alloc.clear_preempted_by_allocation();
        }
        return alloc;
    }
    bool reads_nodes() const;
    // Removes what placement failures report about nodes, unless the caller may read nodes.
    void hide_nodes(model::Evaluation& eval) const;

 private:
    const Caller* caller() const;  // null: the secret is nobody's
    bool reads_alloc(const std::string& id) const;

    TokenResolver& callers_;
    const State& state_;
    const std::string& secret_;
    mutable std::optional<CallerPtr> caller_;  // most answers never need it
};

}  // namespace drover::server
