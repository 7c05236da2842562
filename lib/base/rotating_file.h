// SPDX-License-Identifier: Apache-2.0
// An append-only file that is rotated by size or age, for the agent log and the audit log. Not thread-safe.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "base/fd.h"
#include "base/result.h"

namespace drover {

class RotatingFile {
 public:
    struct Options {
        std::string path;
        // When the file reaches `rotate_bytes` in size or `rotate_ns` in age, it is renamed to
        // <name>-<time>.<extension>. Only the newest `archives_max` renamed files are kept. A value of 0
        // disables that limit. Symbolic links and devices are never rotated.
        int64_t rotate_bytes = 0, rotate_ns = 0, archives_max = 0;
        mode_t mode = 0600;
    };

    RotatingFile() = default;
    explicit RotatingFile(Options options) : options_(std::move(options)) {}
    // Opens the file, or reopens it after external rotation. On failure, writes continue to the previous
    // file.
    Status open();
    explicit operator bool() const { return file_.valid(); }
    int fd() const { return file_.get(); }

    // A caller that writes to fd() directly must call rotate_if_needed() before each write and wrote() after
    // it.
    void rotate_if_needed(size_t bytes);
    void wrote(size_t bytes) { bytes_ += static_cast<int64_t>(bytes); }
    // Writes all lines or, if the disk is full, none.
    Status append(std::string_view lines);

 private:
    Options options_;
    UniqueFd file_;
    int64_t bytes_ = 0, created_ns_ = 0;
};

}  // namespace drover
