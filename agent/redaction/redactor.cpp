// SPDX-License-Identifier: Apache-2.0
#include "agent/redaction/redactor.h"

#include <algorithm>

#include "base/uuid.h"

namespace drover::agent {
namespace {

constexpr std::string_view kPluginComponent = "client.driver_mgr.";
// These fields are never redacted, so that a job cannot hide which task a line is about.
constexpr std::string_view kIdentifyingFields[] = {"alloc_id", "task", "task_id", "type", "failed"};
// Plugin output that names no allocation is checked against the secrets of all tasks. Only matches of at
// least this length are redacted there, to keep the output readable.
constexpr size_t kUnattributedMatchMin = 8;

void find_uuids(std::string_view text, std::vector<std::string>& ids) {
    constexpr size_t kFirstDash = 8, kLength = 36;
    for (size_t dash = text.find('-', kFirstDash); dash != text.npos; dash = text.find('-', dash + 1)) {
        const auto id = text.substr(dash - kFirstDash, kLength);
        if (is_uuid(id) && std::ranges::count(ids, id) == 0) ids.emplace_back(id);
    }
}

}  // namespace

void Redactor::set(const std::string& alloc_id, const std::string& task, std::vector<std::string> values) {
    const std::lock_guard lock(mutex_);
    if (values.empty()) {
        tasks_.erase({alloc_id, task});
        return;
    }
    auto& matcher = tasks_[{alloc_id, task}];
    if (!matcher || matcher->values() != values) matcher = std::make_shared<SecretMatcher>(std::move(values));
}

std::string Redactor::redact(std::string_view alloc_id, std::string_view text) const {
    return redact_matches(text, matchers_of({std::string(alloc_id)}));
}

void Redactor::redact_log_line(std::string_view component, std::string& message,
                               std::vector<log::Field>& fields) const {
    std::vector<std::string> ids;
    find_uuids(message, ids);
    for (const auto& field : fields) find_uuids(field.value, ids);
    const auto matchers = matchers_of(ids);
    // The agent's own messages are constant, but a plugin's message text may contain task data.
    if (component.starts_with(kPluginComponent))
        message = ids.empty() ? redact_matches(message, all_matchers(), kUnattributedMatchMin)
                              : redact_matches(message, matchers);
    for (auto& field : fields)
        if (std::ranges::count(kIdentifyingFields, field.key) == 0)
            field.value = redact_matches(field.value, matchers);
}

SecretMatchers Redactor::matchers_of(const std::vector<std::string>& alloc_ids) const {
    const std::lock_guard lock(mutex_);
    SecretMatchers matchers;
    for (const auto& id : alloc_ids)
        for (auto at = tasks_.lower_bound({id, ""}); at != tasks_.end() && at->first.first == id; ++at)
            matchers.push_back(at->second);
    return matchers;
}

SecretMatchers Redactor::all_matchers() const {
    const std::lock_guard lock(mutex_);
    SecretMatchers matchers;
    for (const auto& [task, matcher] : tasks_) matchers.push_back(matcher);
    return matchers;
}

}  // namespace drover::agent
