// SPDX-License-Identifier: Apache-2.0
#include "agent/common/reported_conditions.h"

#include "base/log.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kConditionsPerKindMax = 64;
constexpr size_t kConditionReasonBytesMax = 512;

}  // namespace

void ReportedConditions::set(model::ConditionKind kind, const std::string& subject,
                             const std::string& reason) {
    const std::string shown = valid_utf8(reason.substr(0, kConditionReasonBytesMax));
    {
        const std::lock_guard lock(mutex_);
        auto& reasons = reasons_[kind];
        const auto found = reasons.find(subject);
        if (found == reasons.end() && (shown.empty() || reasons.size() == kConditionsPerKindMax)) return;
        if (found != reasons.end() && found->second == shown) return;
        if (shown.empty())
            reasons.erase(found);
        else
            reasons[subject] = shown;
    }
    const char* name = model::rule_of(kind).name;
    if (shown.empty())
        log::info("client", "a node condition has ended", {{"condition", name}, {"subject", subject}});
    else
        log::warn("client", model::describe({kind, subject, shown}), {{"condition", name}});
    changed_();
}

std::set<std::string> ReportedConditions::subjects(model::ConditionKind kind) const {
    const std::lock_guard lock(mutex_);
    std::set<std::string> subjects;
    if (const auto found = reasons_.find(kind); found != reasons_.end())
        for (const auto& [subject, reason] : found->second) subjects.insert(subject);
    return subjects;
}

void ReportedConditions::apply(model::Node& node) const {
    const std::lock_guard lock(mutex_);
    for (const auto& [kind, reasons] : reasons_) {
        model::remove_conditions(node, kind);
        for (const auto& [subject, reason] : reasons) model::add_condition(node, {kind, subject, reason});
    }
}

}  // namespace drover::agent
