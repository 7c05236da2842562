// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/returned_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <climits>

#include "drivers/microvm/file_sync.h"
#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

constexpr uint64_t kAllPathBytesMax = 16 << 20;

bool is_returnable(std::string_view path) {
    const std::string closed = std::string(path) + "/";
    const auto lacks = [&](auto part) { return closed.find(part) == std::string::npos; };
    return path.starts_with(kReturnedDir) && path.size() < PATH_MAX && lacks("//") && lacks("/./") &&
           lacks("/../") && lacks('\0') &&
           static_cast<size_t>(std::ranges::count(path, '/')) <= FileSync::kDepthMax;
}

}  // namespace

ReturnedFiles::ReturnedFiles(Directory alloc_dir, const std::string& task_name, uint64_t bytes_max)
    : alloc_dir_(std::move(alloc_dir)), staging_(task_name + "/.returned"), bytes_max_(bytes_max) {
    static_cast<void>(alloc_dir_.remove_all(staging_));  // of a relay that was killed
}

ReturnedFiles::~ReturnedFiles() {
    static_cast<void>(alloc_dir_.remove_all(staging_));
}

Status ReturnedFiles::add(std::string_view path, const FileInfo& info) {
    if (!is_returnable(path))
        return make_error(Code::DataLoss, "expected a plain path of at most {} levels below {}, found {:?}",
                          FileSync::kDepthMax, kReturnedDir, path.substr(0, 200));
    path_bytes_ += path.size();
    if (changes_.size() == FileSync::kFilesMax || path_bytes_ > kAllPathBytesMax)
        return make_error(Code::ResourceExhausted, "expected at most {} changed files, with {} MB of names",
                          FileSync::kFilesMax, kAllPathBytesMax >> 20);
    changes_.push_back({std::string(path), info});
    return {};
}

Status ReturnedFiles::receive(const Frame& frame) {
    std::string_view payload = frame.payload;
    const bool continues = frame.type == Message::FileData || frame.type == Message::FileEnd;
    if (continues != static_cast<bool>(file_))
        return Error(Code::DataLoss, "the guest sent a file's parts out of order");
    if (frame.type == Message::Remove) return add(payload, {});
    if (frame.type == Message::FileData) {
        bytes_ += payload.size();
        if (bytes_ <= bytes_max_) return write_fully(file_.get(), payload);
        return make_error(Code::ResourceExhausted, "the files exceed the disk_size of {} MB",
                          bytes_max_ >> 20);
    }
    if (frame.type == Message::FileEnd) {
        const int64_t modified_ns = changes_.back().info.modified_ns;
        const timespec times[2] = {{0, UTIME_OMIT}, {modified_ns / kSecondNs, modified_ns % kSecondNs}};
        ::futimens(file_.get(), times);
        file_.reset();
        return {};
    }
    const auto info = take<FileInfo>(payload);
    if (!info || (!S_ISREG(info->mode) && !S_ISDIR(info->mode) && !S_ISLNK(info->mode)))
        return Error(Code::DataLoss, "expected a regular file, a directory or a symbolic link");
    DROVER_CHECK(add(payload, *info));
    DROVER_CHECK(alloc_dir_.ensure_dir(staging_, {0700}));
    DROVER_TRY(file_, alloc_dir_.create(staged_path(changes_.size() - 1),
                                        {info->mode & 0777, Owner{info->uid, info->gid}}));
    return {};
}

Status ReturnedFiles::apply(const Change& change, const std::string& staged) const {
    const auto& [path, info] = change;
    if (info.mode == 0) {
        static_cast<void>(alloc_dir_.remove_empty(path));  // another task may have added files
        return {};
    }
    if (S_ISDIR(info.mode)) {
        DROVER_CHECK(
            alloc_dir_.subdir(path.substr(0, path.rfind('/'))));  // each change creates one entry at most
        DROVER_TRY(const auto dir, alloc_dir_.ensure_dir(path, {0700}));
        return dir.self().set_permissions({info.mode & 01777, Owner{info.uid, info.gid}});
    }
    if (S_ISLNK(info.mode)) {
        DROVER_TRY(const std::string target, alloc_dir_.read(staged, PATH_MAX));
        DROVER_CHECK(alloc_dir_.remove(staged));
        DROVER_CHECK(alloc_dir_.symlink(target, staged));
    }
    return alloc_dir_.rename(staged, alloc_dir_, path);
}

Status ReturnedFiles::commit() const {
    if (file_) return Error(Code::DataLoss, "the guest did not finish a file");
    for (size_t index = 0; index < changes_.size(); ++index)
        DROVER_CHECK(apply(changes_[index], staged_path(index)));
    return {};
}

}  // namespace drover::microvm
