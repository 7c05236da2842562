// SPDX-License-Identifier: Apache-2.0
// Fuzzes redaction. The input's first line is the secret, and the rest is the text.
#include "agent/redaction/redactor.h"
#include "base/escape.h"
#include "base/result.h"
#include "base/unicode.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    const std::string input(reinterpret_cast<const char*>(data), size);
    const auto secret = input.substr(0, input.find('\n')), text = input.substr(secret.size());
    agent::Redactor redactor;
    redactor.set("a", "t", {secret});
    const auto redacted = redactor.redact("a", text);
    DROVER_ASSERT(!is_valid_utf8(text) || is_valid_utf8(redacted));
    DROVER_ASSERT(secret.size() < 4 || redactor.redact("a", percent_encode(secret, "")) == "[redacted]");
    return 0;
}
