// SPDX-License-Identifier: Apache-2.0
// Fuzzes disk image headers. The image is alone in its directory, so one with a backing file must be
// rejected.
#include <cstdlib>

#include "base/files.h"
#include "drivers/qemu/qemu_image.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    std::string dir = "/tmp/drover-fuzz-XXXXXX";
    DROVER_ASSERT(::mkdtemp(dir.data()) != nullptr);
    DROVER_ASSERT(write_file(dir + "/disk", {reinterpret_cast<const char*>(data), size}));
    if (const auto image = drivers::find_image("image_path", "disk", dir, {dir}))
        DROVER_ASSERT(image->files.size() == 1);
    DROVER_ASSERT(remove_tree(dir));
    return 0;
}
