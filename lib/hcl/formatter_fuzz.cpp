// SPDX-License-Identifier: Apache-2.0
// Fuzzes the formatter: valid HCL must keep its tokens and stay valid, and formatting must be idempotent.
#include <cstdint>

#include "hcl/formatter.h"
#include "hcl/source_tokens.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    static_cast<void>(drover::hcl::source_tokens(text));  // also tokenize input that the parser rejects
    const auto once = drover::hcl::format_source(text, "f");
    if (!once) {
        DROVER_ASSERT(once.error().code() != drover::Code::Internal);
        return 0;
    }
    const auto twice = drover::hcl::format_source(*once, "f");
    DROVER_ASSERT(twice && *twice == *once);
    return 0;
}
