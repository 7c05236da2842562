// SPDX-License-Identifier: Apache-2.0
#include "model/time_zone.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::model {

Result<absl::TimeZone> find_time_zone(const std::string& name) {
    if (name.empty() || name == "UTC") return absl::UTCTimeZone();
    if (name == "Local") return absl::LocalTimeZone();
    // Restrict the characters to prevent path traversal.
    const auto fits = [](char c) {
        return std::isalnum(static_cast<unsigned char>(c)) ||
               std::string_view("_+-/").find(c) != std::string_view::npos;
    };
    absl::TimeZone zone;
    if (name[0] != '/' && std::all_of(name.begin(), name.end(), fits) && absl::LoadTimeZone(name, &zone))
        return zone;
    return make_error(
        Code::InvalidArgument,
        "unknown time zone \"{}\": expected a name such as Europe/Berlin from the tzdata package", name);
}

std::string format_in_zone(int64_t at, const absl::TimeZone& zone) {
    auto text = absl::FormatTime("%Y-%m-%dT%H:%M:%S%Ez", absl::FromUnixNanos(at), zone);
    if (ends_with(text, "+00:00")) text.replace(text.size() - 6, 6, "Z");
    return text;
}

}  // namespace drover::model
