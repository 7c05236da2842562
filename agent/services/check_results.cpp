// SPDX-License-Identifier: Apache-2.0
#include "agent/services/check_results.h"

#include <algorithm>

#include "model/check_text.h"

namespace drover::agent {

void CheckResults::set(const std::string& alloc_id, CheckReport check) {
    std::lock_guard lock(mutex_);
    const auto id = check.status.id();
    checks_[alloc_id].insert_or_assign(id, std::move(check));
}

void CheckResults::remove(const std::string& alloc_id, const std::string& check_id) {
    std::lock_guard lock(mutex_);
    const auto found = checks_.find(alloc_id);
    if (found == checks_.end()) return;
    found->second.erase(check_id);
    if (found->second.empty()) checks_.erase(found);
}

model::AllocChecks CheckResults::of(const std::string& alloc_id) const {
    std::lock_guard lock(mutex_);
    model::AllocChecks out;
    if (const auto found = checks_.find(alloc_id); found != checks_.end())
        for (const auto& [id, check] : found->second) (*out.mutable_by_id())[id] = check.status;
    return out;
}

ChecksView CheckResults::healthy(const std::string& alloc_id) const {
    std::lock_guard lock(mutex_);
    ChecksView out;
    const auto found = checks_.find(alloc_id);
    if (found == checks_.end()) return out;
    for (const auto& [id, check] : found->second) {
        if (!check.answered) continue;
        ++out.answered;
        const auto& shown = check.status;
        const auto describe = [&] {
            return model::failing_check_text(shown.service(), shown.check(), shown.output());
        };
        if (out.critical.empty() && shown.status() == "failure") out.critical = describe();
        if (out.hiding.empty() && check.passing_only && shown.status() != "success") out.hiding = describe();
        if (check.healthy_since_ns == 0) continue;
        ++out.healthy;
        out.since_ns = std::max(out.since_ns, check.healthy_since_ns);
    }
    return out;
}

}  // namespace drover::agent
