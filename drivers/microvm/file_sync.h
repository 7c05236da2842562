// SPDX-License-Identifier: Apache-2.0
// Copies a task's alloc/, local/ and secrets/ directories into its guest, and later the host's changes to
// them. Other tasks can write to these directories, so no symlink is followed.
#pragma once
#include <deque>
#include <map>

#include "drivers/microvm/channel.h"
#include "drover/directory.h"

namespace drover::microvm {

// Appends the frames that create a small file.
void append_file(std::string& out, const std::string& path, const FileInfo& info, std::string_view bytes);

class FileSync {
 public:
    static constexpr size_t kFilesMax = 100'000, kDepthMax = 64;

    FileSync(Directory alloc_dir, std::string task_name)
        : alloc_dir_(std::move(alloc_dir)), task_name_(std::move(task_name)) {}

    // Queues what has changed since the previous scan. Requires idle().
    Status scan();
    // Appends queued changes until `out` has `bytes_wanted` bytes.
    Status pump(std::string& out, size_t bytes_wanted);
    bool idle() const { return queue_.empty() && !file_; }

 private:
    struct Stamp {
        uint64_t inode = 0, size = 0;
        int64_t modified_ns = 0;
        mode_t mode = 0;
        Owner owner;
        friend bool operator==(const Stamp&, const Stamp&) = default;
    };
    using Stamps = std::map<std::string, Stamp>;  // by the path in the guest
    struct Change {
        std::string path;
        bool removed = false;
    };

    static Status walk(Directory::Entry entry, const std::string& path, size_t depth, Stamps& found);
    std::string host_path(const std::string& guest_path) const;
    Status begin(const std::string& path, std::string& out);

    const Directory alloc_dir_;
    const std::string task_name_;
    Stamps known_;
    std::deque<Change> queue_;
    UniqueFd file_;  // being sent
    uint64_t bytes_left_ = 0;
};

}  // namespace drover::microvm
