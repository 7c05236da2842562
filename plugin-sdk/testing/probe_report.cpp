// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe_report.h"

#include <charconv>

#include "base/strings.h"

namespace drover::sdk::testing {
namespace {

std::string unescape_field(std::string_view field) {
    std::string text;
    for (size_t i = 0; i < field.size(); ++i) {
        auto byte = static_cast<unsigned char>(field[i]);
        if (byte == '%' && i + 2 < field.size()) {
            std::from_chars(field.data() + i + 1, field.data() + i + 3, byte, 16);
            i += 2;
        }
        text += static_cast<char>(byte);
    }
    return text;
}

}  // namespace

ProbeReport ProbeReport::parse(std::string_view output) {
    constexpr std::string_view kPrefix = probe::kLinePrefix;
    ProbeReport report;
    for (size_t end = 0; (end = output.find('\n')) != output.npos; output.remove_prefix(end + 1)) {
        std::string_view line = output.substr(0, end);
        // A runtime's own output, such as an escape sequence, may precede the prefix.
        const size_t start = line.find(kPrefix);
        if (start == line.npos) continue;
        line.remove_prefix(start + kPrefix.size());
        while (line.ends_with('\r')) line.remove_suffix(1);
        if (const auto fields = split(line, ' '); fields.size() == 3)
            report.topics_[fields[0]][unescape_field(fields[1])] = unescape_field(fields[2]);
    }
    return report;
}

const StringMap& ProbeReport::operator[](const std::string& topic) const {
    static const StringMap none;
    const auto found = topics_.find(topic);
    return found == topics_.end() ? none : found->second;
}

std::optional<std::string> ProbeReport::value(const std::string& topic, const std::string& subject) const {
    const StringMap& values = (*this)[topic];
    const auto found = values.find(subject);
    return found == values.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace drover::sdk::testing
