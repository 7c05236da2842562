// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/variable/variable_admission.h"

#include "base/clock.h"
#include "model/status.h"
#include "server-lite/state/state.h"

namespace drover::server {
namespace {

using cluster::VariableWriteRequest;

constexpr size_t kPathBytesMax = 128;
constexpr size_t kItemsBytesMax = 64u << 10;
constexpr int64_t kLockDefault = 15 * kSecond, kLockMin = 10 * kSecond, kLockMax = 24 * kHour;

bool fits_path(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '~' || c == '/';
}

Status check_path(std::string_view path) {
    if (path.empty() || path.size() > kPathBytesMax || !std::all_of(path.begin(), path.end(), fits_path))
        return make_error(
            Code::InvalidArgument,
            "invalid path {:?}: expected 1 to {} letters, digits, \"-\", \"_\", \"~\" and \"/\"", path,
            kPathBytesMax);
    if (path != "nomad" && !path.starts_with("nomad/")) return {};
    // Paths under "nomad/" are reserved.
    constexpr std::string_view kTemplates = "nomad/job-templates/";
    const bool of_jobs = path == "nomad/jobs" || path.starts_with("nomad/jobs/");
    const bool of_templates = path.starts_with(kTemplates) && path.size() > kTemplates.size() &&
                              path.find('/', kTemplates.size()) == std::string_view::npos;
    if (of_jobs || of_templates) return {};
    return make_error(Code::InvalidArgument,
                      "invalid path {:?}: under \"nomad\", only \"nomad/jobs\", paths below it and "
                      "\"nomad/job-templates/NAME\" can be written",
                      path);
}

Status check_items(const model::Variable& variable) {
    size_t bytes = 0;
    for (const auto& [key, value] : variable.items()) {
        if (key.empty()) return make_error(Code::InvalidArgument, "an item has no name");
        bytes += key.size() + value.size();
    }
    if (bytes <= kItemsBytesMax) return {};
    return make_error(Code::InvalidArgument, "the items' names and values have {} bytes, expected at most {}",
                      bytes, kItemsBytesMax);
}

Result<int64_t> lock_time(std::string_view what, int64_t requested) {
    if (requested == 0) return kLockDefault;
    if (requested >= kLockMin && requested <= kLockMax) return requested;
    return make_error(Code::InvalidArgument, "the lock's {} is {} seconds, expected 10 seconds to 24 hours",
                      what, static_cast<double>(requested) / static_cast<double>(kSecond));
}

}  // namespace

Status admit_variable(const State& state, VariableWriteRequest& request) {
    auto& variable = *request.mutable_variable();
    if (!request.write().namespace_().empty()) variable.set_namespace_(request.write().namespace_());
    if (variable.namespace_().empty()) variable.set_namespace_(std::string(model::kNamespaceDefault));
    if (!state.namespaces.get(variable.namespace_()))
        return make_error(Code::InvalidArgument, "nonexistent namespace \"{}\"", variable.namespace_());
    DROVER_CHECK(check_path(variable.path()));
    // Ignore the items in a lock renewal, because Nomad's Go client sends the whole variable back.
    if (request.action() == VariableWriteRequest::RENEW) variable.clear_items();
    DROVER_CHECK(check_items(variable));
    switch (request.action()) {
        case VariableWriteRequest::PUT:
            if (variable.items().empty())
                return make_error(Code::InvalidArgument, "the variable has no items: expected at least one");
            return {};
        case VariableWriteRequest::LOCK: {
            auto& lock = *variable.mutable_lock();
            DROVER_TRY(const int64_t ttl, lock_time("TTL", lock.ttl()));
            DROVER_TRY(const int64_t delay, lock_time("LockDelay", lock.lock_delay()));
            lock.set_ttl(ttl);
            lock.set_lock_delay(delay);
            return {};
        }
        case VariableWriteRequest::RENEW:
        case VariableWriteRequest::UNLOCK:
            if (!variable.items().empty())
                return make_error(Code::InvalidArgument, "items cannot be written while a lock is released");
            if (variable.lock().id().empty())
                return make_error(Code::InvalidArgument,
                                  "Lock.ID is missing: use the ID that lock-acquire returned");
            return {};
        default:
            return {};
    }
}

}  // namespace drover::server
