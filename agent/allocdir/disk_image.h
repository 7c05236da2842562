// SPDX-License-Identifier: Apache-2.0
// A file system of fixed size for one allocation: an ext4 image on a loop device. Unlike project quotas, it
// needs nothing of the host's file system. Blocking; needs root.
//
//   <alloc root>/.disks/<id>.img        its blocks are reserved until the allocation ends
//   <alloc root>/.disks/<id>/files      also mounted at <alloc root>/<id>
//   <alloc root>/.disks/<id>/scratch    for the drivers
#pragma once
#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"

namespace drover::agent {

class DiskImage {
 public:
    DiskImage(const std::string& alloc_root, const std::string& alloc_id);

    std::string scratch_dir() const { return mount_point_ + "/scratch"; }

    // Each of these can be repeated after a crash.
    Status create(int64_t size_mb) const;
    Status mount() const;
    Status remove() const;  // the allocation's directory must be unmounted already

    std::optional<uint64_t> used_bytes() const;  // nothing if it is not mounted
    void release_unused_space() const;

 private:
    std::string image() const { return mount_point_ + ".img"; }

    std::string disks_dir_, mount_point_, alloc_dir_;
};

// Mounts the images again after a reboot, so that the files of ended allocations can be read too.
void mount_disk_images(const std::string& alloc_root);

}  // namespace drover::agent
