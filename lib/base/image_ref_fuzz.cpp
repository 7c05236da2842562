// SPDX-License-Identifier: Apache-2.0
// Fuzzes image references. The name sent to the daemon must select the registry whose credentials were
// chosen.
#include "base/image_ref.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using drover::parse_image;
    const std::string text(reinterpret_cast<const char*>(data), size);
    if (const auto image = parse_image(text))
        for (const auto& name : {*image, fully_qualified(*image)})
            DROVER_ASSERT(parse_image(name.text()).value().registry == name.registry);
    return 0;
}
