// SPDX-License-Identifier: Apache-2.0
#include "drover/signals.h"

#include <csignal>
#include <cstring>

#include "base/strings.h"

namespace drover::sdk {
namespace {

// "RTMIN+3", "RTMAX-1", "RTMIN": which numbers these are is the C library's choice.
std::optional<int> realtime_signal(const std::string& text) {
    const bool from_min = starts_with(text, "RTMIN");
    if (!from_min && !starts_with(text, "RTMAX")) return std::nullopt;
    const std::string rest = text.substr(5);
    if (rest.empty()) return from_min ? SIGRTMIN : SIGRTMAX;
    const auto distance = rest[0] == (from_min ? '+' : '-') ? parse_uint(rest.substr(1)) : std::nullopt;
    if (!distance || *distance > static_cast<uint64_t>(SIGRTMAX - SIGRTMIN)) return std::nullopt;
    return from_min ? SIGRTMIN + static_cast<int>(*distance) : SIGRTMAX - static_cast<int>(*distance);
}

}  // namespace

Result<int> parse_signal(std::string_view name) {
    std::string text = to_upper(name);
    if (auto number = parse_int(text); number && *number > 0 && *number < NSIG) return static_cast<int>(*number);
    if (starts_with(text, "SIG")) text.erase(0, 3);
    if (auto number = realtime_signal(text)) return *number;
    if (text == "IO") return SIGIO;  // the C library's names are POLL and ABRT
    if (text == "IOT") return SIGIOT;
    for (int number = 1; number < NSIG; ++number) {
        const char* known = ::sigabbrev_np(number);
        if (known && text == known) return number;
    }
    return make_error(Code::InvalidArgument, "unknown signal \"{}\"", name);
}

}  // namespace drover::sdk
