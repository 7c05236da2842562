// SPDX-License-Identifier: Apache-2.0
// Receives a guest's changes to /alloc/data. They are untrusted: no path leaves that directory, no link is
// followed, and there are no special files or mode bits. They are staged, and take effect only in commit().
#pragma once
#include <string>
#include <vector>

#include "drivers/microvm/channel.h"
#include "drover/directory.h"

namespace drover::microvm {

class ReturnedFiles {
 public:
    ReturnedFiles(Directory alloc_dir, const std::string& task_name, uint64_t bytes_max);
    ReturnedFiles(const ReturnedFiles&) = delete;
    ReturnedFiles& operator=(const ReturnedFiles&) = delete;
    ~ReturnedFiles();

    Status receive(const Frame& frame);  // FileBegin, FileData, FileEnd or Remove
    Status commit() const;

 private:
    struct Change {
        std::string path;
        FileInfo info;  // the mode is 0 for a removal
    };
    Status add(std::string_view path, const FileInfo& info);
    Status apply(const Change& change, const std::string& staged) const;
    std::string staged_path(size_t index) const { return staging_ + "/" + std::to_string(index); }

    const Directory alloc_dir_;
    const std::string staging_;
    const uint64_t bytes_max_;
    uint64_t bytes_ = 0, path_bytes_ = 0;
    std::vector<Change> changes_;
    UniqueFd file_;  // between FileBegin and FileEnd; also holds a link's target
};

}  // namespace drover::microvm
