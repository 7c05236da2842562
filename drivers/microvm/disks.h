// SPDX-License-Identifier: Apache-2.0
// Creates a guest's ext4 disks. They are only ever written by mke2fs(8) and the guest, and never mounted
// here.
#pragma once
#include "drover/image.h"

namespace drover::microvm {

// Returns a read-only disk with the image's files, which is built once and shared by all VMs. The image is
// mounted below `work_dir` meanwhile; after a crash, call sdk::unmount_image() for it.
Result<std::string> image_disk(sdk::ImageStore& store, const sdk::ContainerImage& image,
                               const std::string& work_dir, const std::function<void()>& on_build);

// Creates a sparse disk with an empty file system.
Status create_scratch_disk(const std::string& path, int64_t bytes);

}  // namespace drover::microvm
