// SPDX-License-Identifier: Apache-2.0
#include "cli/job/plain_error.h"

#include "base/strings.h"

namespace drover::cli {

std::string plain_error(const Error& error, std::string_view capability) {
    std::string_view text = error.message();
    const bool responded = text.starts_with("Unexpected response code: ") && text.ends_with(')');
    if (responded) {
        text.remove_prefix(text.find('(') + 1);
        text.remove_suffix(1);
    }
    if (const size_t at = text.find(" desc = "); text.starts_with("rpc error: ") && at != std::string::npos)
        text.remove_prefix(at + std::string_view(" desc = ").size());
    if (text == "Permission denied")
        return fmt::format(
            "Permission denied: this needs a token with the capability {} in the namespace. Check "
            "DROVER_TOKEN "
            "and DROVER_NAMESPACE, or ask an operator",
            capability);
    std::vector<std::string> findings;
    for (const auto& line : split(text, '\n')) {
        auto finding = trim(line);
        if (finding.starts_with("* ")) finding.remove_prefix(2);
        if (!finding.empty() && !finding.ends_with(" occurred:")) findings.emplace_back(finding);
    }
    if (findings.empty()) return error.message();
    const bool unreachable = !responded && text.find("onnection refused") != std::string::npos;
    return join(findings, "; ") + (unreachable ? ". Check DROVER_ADDR, and that the agent is running" : "");
}

}  // namespace drover::cli
