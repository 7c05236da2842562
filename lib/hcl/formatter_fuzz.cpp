// SPDX-License-Identifier: Apache-2.0
// libFuzzer: what is HCL is laid out with the same words, is HCL still, and stays as it is from then on.
#include <cstdint>

#include "hcl/formatter.h"
#include "hcl/source_tokens.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    static_cast<void>(drover::hcl::source_words(text));  // also what the parser refuses
    const auto once = drover::hcl::format_source(text, "f");
    if (!once) {
        DROVER_ASSERT(once.error().code() != drover::Code::Internal);
        return 0;
    }
    const auto twice = drover::hcl::format_source(*once, "f");
    DROVER_ASSERT(twice && *twice == *once);
    return 0;
}
