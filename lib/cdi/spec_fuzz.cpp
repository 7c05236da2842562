// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parser of CDI specifications.
#include "cdi/spec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const auto spec = drover::cdi::parse_spec({reinterpret_cast<const char*>(data), size});
    if (!spec) return 0;
    DROVER_ASSERT(!spec->devices.empty());
    for (const auto& hook : spec->common.hooks) DROVER_ASSERT(hook.path.starts_with('/'));
    return 0;
}
