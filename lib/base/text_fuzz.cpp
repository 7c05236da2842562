// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of durations, timestamps, addresses, numbers and globs. Accepted values must round-trip.
#include "base/clock.h"
#include "base/glob.h"
#include "base/host_port.h"
#include "base/strings.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    const std::string text(reinterpret_cast<const char*>(data), size);
    if (const auto ns = parse_duration(text))
        DROVER_ASSERT(parse_duration(format_duration(*ns)).value() == *ns);
    if (const auto ns = parse_rfc3339(text)) DROVER_ASSERT(parse_rfc3339(format_rfc3339(*ns)).value() == *ns);
    if (const auto number = parse_int(text)) DROVER_ASSERT(parse_int(std::to_string(*number)) == number);
    (void)parse_host_port(text);
    (void)parse_double(text);
    (void)glob_matches(text.substr(0, size / 2), text.substr(size / 2));
    DROVER_ASSERT(glob_matches(text, text));
    return 0;
}
