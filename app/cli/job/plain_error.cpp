// SPDX-License-Identifier: Apache-2.0
#include "cli/job/plain_error.h"

#include "api/client/request_failure.h"
#include "base/strings.h"
#include "cli/framework/error_text.h"

namespace drover::cli {

bool is_plain_denial(const Error& error) {
    return api::request_reason(error) == ErrorReason::PermissionDenied;
}

Error plain_error(Error error, std::string_view capability) {
    const std::string text = without_status(error);
    if (api::request_reason(error) == ErrorReason::TokenExpired) return error;
    if (text == "Permission denied")
        return std::move(error).with_message(fmt::format(
            "Permission denied: this needs a valid token with the capability {} in the namespace. Check the "
            "token with `drover acl token self`, and DROVER_NAMESPACE",
            capability));
    std::vector<std::string> findings;
    for (const auto& line : split(text, '\n')) {
        auto finding = trim(line);
        if (finding.starts_with("* ")) finding.remove_prefix(2);
        if (!finding.empty() && !finding.ends_with(" occurred:")) findings.emplace_back(finding);
    }
    const auto* response = error.detail<api::ErrorResponse>();
    if (findings.empty() || (response && response->body.empty())) return error;
    return std::move(error).with_message(join(findings, "; "));
}

}  // namespace drover::cli
