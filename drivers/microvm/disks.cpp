// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/disks.h"

#include <fcntl.h>
#include <fts.h>

#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

constexpr int64_t kBlockBytes = 4096;
constexpr int64_t kImageBytesMax = int64_t{256} << 30;
constexpr int64_t kFormatTimeoutNs = 3600 * kSecondNs;

struct TreeSize {
    int64_t bytes = 0, inodes = 0;
};

// Returns an upper bound on the space that the tree needs in ext4.
Result<TreeSize> measure_tree(std::string root) {
    char* roots[] = {root.data(), nullptr};
    const std::unique_ptr<FTS, int (*)(FTS*)> walk(::fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, nullptr),
                                                   ::fts_close);
    if (!walk) return Error::from_errno(root);
    TreeSize size;
    while (const FTSENT* entry = ::fts_read(walk.get())) {
        if (entry->fts_errno != 0) return Error::from_errno(entry->fts_path, entry->fts_errno);
        if (entry->fts_info == FTS_DP) continue;
        // One block for rounding, one for extended attributes, and one for the inode and its name.
        size.bytes += std::min<int64_t>(entry->fts_statp->st_size, kImageBytesMax) + 3 * kBlockBytes;
        ++size.inodes;
        if (size.bytes > kImageBytesMax)
            return make_error(Code::ResourceExhausted, "expected at most {} GiB of files",
                              kImageBytesMax >> 30);
    }
    return size;
}

Status format_disk(const std::string& path, int64_t bytes, mode_t mode, std::vector<std::string> options) {
    DROVER_TRY(const std::string mke2fs, find_tool("mke2fs", "e2fsprogs"));
    const UniqueFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
    if (!file || ::fchmod(file.get(), mode) != 0 || ::ftruncate(file.get(), bytes / kMiB * kMiB) != 0)
        return Error::from_errno("create " + path);
    // The features are listed, because the host's defaults may be newer than the guest's kernel.
    options.insert(options.end(),
                   {"-q", "-F", "-t", "ext4", "-b", std::to_string(kBlockBytes), "-I", "256", "-m", "0", "-O",
                    "none,sparse_super2,filetype,extent,ext_attr,dir_index,flex_bg,large_file,huge_file,"
                    "dir_nlink,extra_isize,uninit_bg",
                    "-E", "lazy_itable_init=1,num_backup_sb=0,root_owner=0:0", path});
    return run_tool(mke2fs, std::move(options), kFormatTimeoutNs);
}

Status convert_image(const sdk::ContainerImage& image, const std::string& work_dir, const std::string& path) {
    DROVER_CHECK(create_dir(work_dir));
    DROVER_TRY(const std::string root, sdk::mount_image(image, work_dir));
    DROVER_TRY(const TreeSize size, measure_tree(root));
    return format_disk(path, size.bytes + size.bytes / 50 + 16 * kMiB, 0644,
                       {"-N", std::to_string(size.inodes + 1024), "-d", root});
}

}  // namespace

Result<std::string> image_disk(sdk::ImageStore& store, const sdk::ContainerImage& image,
                               const std::string& work_dir, const std::function<void()>& on_build) {
    return store.derived_file(image, "microvm-1.ext4", [&](const std::string& path) -> Status {
        on_build();
        Status converted = convert_image(image, work_dir, path).context("convert the image to a disk");
        DROVER_CHECK(sdk::unmount_image(work_dir));
        return converted;
    });
}

Status create_scratch_disk(const std::string& path, int64_t bytes) {
    return format_disk(path, bytes, 0600, {"-i", "8192"}).context("create the VM's disk");
}

}  // namespace drover::microvm
