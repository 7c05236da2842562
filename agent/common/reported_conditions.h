// SPDX-License-Identifier: Apache-2.0
// The conditions that the agent's trials have found, for components that keep no list of their own. Nothing
// is stored, so a restarted agent finds them again. Thread-safe.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <set>

#include "model/node_conditions.h"

namespace drover::agent {

class ReportedConditions {
 public:
    // `changed` is called without a lock when apply() has something new.
    explicit ReportedConditions(std::function<void()> changed) : changed_(std::move(changed)) {}

    // Adds the condition or replaces its reason. An empty reason ends it. Logs each change.
    void set(model::ConditionKind kind, const std::string& subject, const std::string& reason);
    // Returns the subjects that have a condition of the kind.
    std::set<std::string> subjects(model::ConditionKind kind) const;

    void apply(model::Node& node) const;

 private:
    const std::function<void()> changed_;
    mutable std::mutex mutex_;
    // Reasons by subject. A kind stays once it has been set, so that apply() removes its attributes.
    std::map<model::ConditionKind, std::map<std::string, std::string>> reasons_;
};

}  // namespace drover::agent
