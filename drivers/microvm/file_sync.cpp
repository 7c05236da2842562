// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/file_sync.h"

#include <fcntl.h>

#include <algorithm>

namespace drover::microvm {

void append_file(std::string& out, const std::string& path, const FileInfo& info, std::string_view bytes) {
    append_frame(out, Message::FileBegin, 0, pack(info, path));
    for (size_t at = 0; at < bytes.size(); at += kChunkBytes)
        append_frame(out, Message::FileData, 0, bytes.substr(at, kChunkBytes));
    append_frame(out, Message::FileEnd, 0);
}

std::string FileSync::host_path(const std::string& guest_path) const {
    return guest_path.starts_with("/alloc") ? guest_path : task_name_ + guest_path;
}

Status FileSync::walk(Directory::Entry entry, const std::string& path, size_t depth, Stamps& found) {
    const bool is_dir = S_ISDIR(entry.mode);
    if (path == "/alloc/logs" || (!is_dir && !S_ISREG(entry.mode) && !S_ISLNK(entry.mode))) return {};
    if (found.size() == kFilesMax || depth > kDepthMax)
        return make_error(
            Code::ResourceExhausted,
            "cannot copy {} into the VM: expected at most {} files, and {} levels of directories", path,
            kFilesMax, kDepthMax);
    found[path] = is_dir ? Stamp{.mode = entry.mode, .owner = entry.owner}
                         : Stamp{entry.inode, entry.size, entry.modified_ns, entry.mode, entry.owner};
    if (!is_dir) return {};
    DROVER_TRY(const Directory dir, Directory::from(std::move(entry)));
    for (const std::string& name : dir.list().value_or(std::vector<std::string>()))
        if (auto child = dir.find(name))
            DROVER_CHECK(walk(std::move(*child), path + "/" + name, depth + 1, found));
    return {};
}

Status FileSync::scan() {
    Stamps found;
    for (const std::string root : {"/alloc", "/local", "/secrets"})
        if (auto entry = alloc_dir_.find(host_path(root)); entry && S_ISDIR(entry->mode))
            DROVER_CHECK(walk(std::move(*entry), root, 0, found));
    // Removals come first, with a directory after its contents.
    for (const auto& [path, stamp] : known_)
        if (const auto now = found.find(path);
            now == found.end() || ((now->second.mode ^ stamp.mode) & S_IFMT) != 0)
            queue_.push_front({path, true});
    for (const auto& [path, stamp] : found)
        if (const auto before = known_.find(path); before == known_.end() || before->second != stamp)
            queue_.push_back({path, false});
    known_ = std::move(found);
    return {};
}

Status FileSync::begin(const std::string& path, std::string& out) {
    // If the file has gone or has changed its type since the scan, the next scan sees that.
    const auto entry = alloc_dir_.find(host_path(path));
    if (!entry || ((entry->mode ^ known_[path].mode) & S_IFMT) != 0) {
        known_[path].modified_ns = -1;
        return {};
    }
    const FileInfo info{entry->modified_ns, entry->mode, entry->owner.uid, entry->owner.gid};
    if (!S_ISREG(entry->mode)) {
        append_file(out, path, info, S_ISLNK(entry->mode) ? entry->link_target().value_or("") : "");
        return {};
    }
    DROVER_TRY(file_, entry->open(O_RDONLY).context("copy " + path + " into the VM"));
    bytes_left_ = entry->size;
    append_frame(out, Message::FileBegin, 0, pack(info, path));
    return {};
}

Status FileSync::pump(std::string& out, size_t bytes_wanted) {
    while (!idle() && out.size() < bytes_wanted) {
        if (!file_) {
            const Change change = std::move(queue_.front());
            queue_.pop_front();
            if (change.removed) append_frame(out, Message::Remove, 0, change.path);
            if (!change.removed) DROVER_CHECK(begin(change.path, out));
            continue;
        }
        char buffer[kChunkBytes];
        const ssize_t size = ::read(file_.get(), buffer, std::min<uint64_t>(sizeof buffer, bytes_left_));
        if (size < 0) return Error::from_errno("read a file for the VM");
        append_frame(out, size > 0 ? Message::FileData : Message::FileEnd, 0,
                     {buffer, static_cast<size_t>(size)});
        bytes_left_ -= static_cast<uint64_t>(size);
        if (size == 0) file_.reset();
    }
    return {};
}

}  // namespace drover::microvm
