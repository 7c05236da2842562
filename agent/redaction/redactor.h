// SPDX-License-Identifier: Apache-2.0
// Removes the secrets of an allocation's tasks from text about that allocation. Other allocations' secrets
// are not removed, because a job could then confirm a guessed secret by seeing it redacted. Thread-safe;
// never logs.
#pragma once
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "agent/redaction/secret_matcher.h"
#include "base/log.h"

namespace drover::agent {

class Redactor {
 public:
    // Replaces the secret values to redact for a task. An empty `values` removes the task's entry.
    void set(const std::string& alloc_id, const std::string& task, std::vector<std::string> values);

    std::string redact(std::string_view alloc_id, std::string_view text) const;
    // A log::Filter. Redacts the secrets of every allocation whose ID appears in the line.
    void redact_log_line(std::string_view component, std::string& message,
                         std::vector<log::Field>& fields) const;

 private:
    SecretMatchers matchers_of(const std::vector<std::string>& alloc_ids) const;
    SecretMatchers all_matchers() const;

    mutable std::mutex mutex_;
    std::map<std::pair<std::string, std::string>, std::shared_ptr<const SecretMatcher>> tasks_;
};

}  // namespace drover::agent
