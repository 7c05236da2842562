// SPDX-License-Identifier: Apache-2.0
// Fuzz target: what plugins print. One input is each kind of answer.
#include "oneshot/output.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::oneshot;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    static_cast<void>(read_version(text, "secrets"));
    static_cast<void>(read_secret(text));
    static_cast<void>(read_made_volume(text));
    static_cast<void>(read_complaint(text));
    return 0;
}
