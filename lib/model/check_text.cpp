// SPDX-License-Identifier: Apache-2.0
#include "model/check_text.h"

#include <fmt/format.h>

#include <vector>

#include "base/strings.h"

namespace drover::model {
namespace {

constexpr size_t kPageTextBytesMax = 120;

// Returns the beginning of an HTML page's text, without a heading that repeats the title.
std::string page_text(std::string_view html) {
    std::vector<std::string> parts;
    for (const auto& element : split(html, '<')) {
        const auto end = element.find('>');
        const auto tag = to_lower(element.substr(0, end));
        if (end == std::string::npos || tag.starts_with("style")) continue;
        if (tag.starts_with("script") && !trim(element.substr(end + 1)).empty()) break;  // may contain "<"
        const std::string part(trim(element.substr(end + 1)));
        if (!part.empty() && (parts.empty() || parts.back() != part)) parts.push_back(part);
    }
    const auto text = join(parts, " ");
    if (text.empty()) return "the response is an HTML page";
    return text.size() > kPageTextBytesMax ? text.substr(0, text.rfind(' ', kPageTextBytesMax)) + " ..."
                                           : text;
}

}  // namespace

std::string failing_check_text(std::string_view service, std::string_view check, std::string_view output) {
    const bool unnamed = check == fmt::format("service: \"{}\" check", service);
    const auto text = fmt::format("{} of service \"{}\" is failing",
                                  unnamed ? "The check" : fmt::format("Check \"{}\"", check), service);
    output = trim(output);
    if (output.empty()) return text;
    const bool html =
        output.starts_with("<!") || (output.starts_with('<') && output.find("</") != std::string::npos);
    return fmt::format("{}: {}", text, html ? page_text(output) : std::string(output));
}

}  // namespace drover::model
