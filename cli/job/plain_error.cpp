// SPDX-License-Identifier: Apache-2.0
#include "cli/job/plain_error.h"

#include "base/strings.h"
#include "cli/framework/error_text.h"

namespace drover::cli {

std::string plain_error(const Error& error, std::string_view capability) {
    const std::string text = without_status(error.message());
    if (text == "Permission denied")
        return fmt::format(
            "Permission denied: this needs a valid token with the capability {} in the namespace. Check the "
            "token with `drover acl token self`, and DROVER_NAMESPACE",
            capability);
    std::vector<std::string> findings;
    for (const auto& line : split(text, '\n')) {
        auto finding = trim(line);
        if (finding.starts_with("* ")) finding.remove_prefix(2);
        if (!finding.empty() && !finding.ends_with(" occurred:")) findings.emplace_back(finding);
    }
    if (findings.empty() || error.message().ends_with(" ()")) return error.message();
    return join(findings, "; ");
}

}  // namespace drover::cli
