// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/alloc_dir.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/allocdir/disk_image.h"
#include "agent/allocdir/mounts.h"
#include "base/disk_usage.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kSniffBytes = 512;

const Owner& own_user() {
    static const Owner self{::geteuid(), ::getegid()};
    return self;
}

// Creates a directory, or resets the owner and mode of an existing one.
Result<Directory> reset_dir(const Directory& parent, const std::string& name, mode_t mode, Owner owner) {
    DROVER_TRY(auto dir, parent.ensure_dir(name, {mode, owner}));
    if ((dir.self().mode & 07777) != mode || dir.self().owner != owner)
        DROVER_CHECK(dir.self().set_permissions({mode, owner}));
    return dir;
}

// A root task may have given these to the user that it changes to, which a restart must not undo.
Status build_for_root(const Directory& task, Owner owner) {
    DROVER_TRY(const auto local, task.ensure_dir("local", {01777, owner}));
    if ((local.self().mode & 0777) == 0700)  // its creation was interrupted
        DROVER_CHECK(local.self().set_permissions({01777, owner}));
    DROVER_TRY(const auto secrets, task.ensure_dir("secrets", {0700, owner}));
    const bool from_earlier_version = (secrets.self().mode & 07777) == 01733;
    return from_earlier_version ? secrets.self().set_mode(0700) : Status();
}

// The operator may have made a configured directory a link.
Result<Directory> open_configured(const std::string& path) {
    return Directory::open(path + "/");
}

Status unmount_and_remove(const Directory& parent, const std::string& name) {
    DROVER_CHECK(unmount_below(join_path(parent.path(), name)));
    return parent.remove_all(name);
}

std::string relative(const std::string& path) {
    size_t begin = 0;
    while (begin < path.size() && path[begin] == '/') ++begin;
    return begin == path.size() ? std::string(".") : path.substr(begin);
}

Error prohibited(const std::string& path) {
    return make_error(Code::PermissionDenied, "Reading secret file prohibited: {}", path);
}

bool is_secret(const std::string& folder) {
    return folder == "secrets" || folder == "private";
}

// Names the requested path instead of the host's.
Error open_error(const std::string& path, const Error& error) {
    if (error.system_errno() != 0)
        return Error::from_errno(fmt::format("open {}", path), error.system_errno());
    if (error.code() != Code::PermissionDenied) return error;
    const auto parts = split(relative(path), '/');
    if (parts.size() > 1 && parts[0] != "alloc" && is_secret(parts[1])) return prohibited(path);
    return make_error(Code::PermissionDenied, "Path escapes the alloc directory: {}", path);
}

model::AllocFileInfo file_info(const std::string& name, const Directory::Entry& entry) {
    model::AllocFileInfo info;
    info.set_name(name);
    info.set_is_dir(S_ISDIR(entry.mode));
    info.set_size(static_cast<int64_t>(entry.size));
    info.set_file_mode(file_mode_text(entry.mode));
    info.set_mod_time(entry.modified_ns);
    return info;
}

// What Go's http.DetectContentType would mostly say, without its table.
std::string sniff(int fd) {
    char buffer[kSniffBytes];
    const ssize_t n = ::pread(fd, buffer, sizeof buffer, 0);
    if (n <= 0) return "text/plain; charset=utf-8";
    const std::string_view bytes(buffer, static_cast<size_t>(n));
    if (bytes.starts_with("%PDF-")) return "application/pdf";
    if (bytes.starts_with("\x89PNG\r\n\x1a\n")) return "image/png";
    if (bytes.starts_with("\x1f\x8b\x08")) return "application/x-gzip";
    if (bytes.starts_with("PK\x03\x04")) return "application/zip";
    const bool binary = std::any_of(bytes.begin(), bytes.end(), [](char c) {
        const auto u = static_cast<unsigned char>(c);
        return u < 0x20 && u != '\t' && u != '\n' && u != '\r' && u != '\f' && u != 0x1b;
    });
    return binary ? "application/octet-stream" : "text/plain; charset=utf-8";
}

}  // namespace

AllocDir::AllocDir(std::string root, std::string alloc_id, std::string mounts_root)
    : root_(std::move(root)),
      path_(root_ + "/" + alloc_id),
      id_(std::move(alloc_id)),
      mounts_root_(std::move(mounts_root)) {}

std::string AllocDir::scratch() const {
    return DiskImage(root_, id_).scratch_dir();
}

Status AllocDir::limit_size(int64_t size_mb) const {
    const DiskImage image(root_, id_);
    DROVER_CHECK(image.create(size_mb));
    return image.mount();
}

void AllocDir::release_unused_space() const {
    DiskImage(root_, id_).release_unused_space();
}

FileUsage AllocDir::usage() const {
    const auto in_image = DiskImage(root_, id_).used_bytes();
    return in_image ? FileUsage{.bytes = *in_image, .inodes = 1} : tree_usage(path_);
}

Status AllocDir::build() const {
    // One that exists may have tasks which come by path.
    DROVER_TRY(const auto root, open_configured(root_));
    DROVER_TRY(const auto alloc, root.ensure_dir(id_, {0700}));
    DROVER_TRY(const auto shared, reset_dir(alloc, "alloc", 0777, own_user()));
    DROVER_CHECK(reset_dir(shared, "data", 0777, own_user()));
    DROVER_CHECK(reset_dir(shared, "logs", 0777, own_user()));
    DROVER_CHECK(reset_dir(shared, "tmp", 01777, own_user()));
    return {};
}

Status AllocDir::build_task(const std::string& name, Owner owner, Reach reach) const {
    if (name.empty() || name == "." || name == ".." || name == "alloc" ||
        name.find('/') != std::string::npos || name.find('\0') != std::string::npos) {
        return make_error(Code::InvalidArgument, "task name {:?} cannot name a directory", name);
    }
    DROVER_TRY(const auto alloc, Directory::open(path_));
    const bool by_path = reach == Reach::ByPath;
    if (by_path) DROVER_CHECK(alloc.self().set_mode(0711));
    DROVER_TRY(const auto dir, reset_dir(alloc, name, by_path ? 0755 : 0700, by_path ? owner : own_user()));
    if (by_path && owner.uid == 0) {
        DROVER_CHECK(build_for_root(dir, owner));
    } else if (reach == Reach::OfImage) {
        DROVER_CHECK(reset_dir(dir, "local", 0777, own_user()));
        DROVER_CHECK(reset_dir(dir, "secrets", 0777, owner));
    } else {
        DROVER_CHECK(reset_dir(dir, "local", by_path ? 0755 : 0777, owner));
        DROVER_CHECK(reset_dir(dir, "secrets", reach == Reach::OfImageAsUser ? 0733 : 0700, owner));
    }
    DROVER_CHECK(reset_dir(dir, "tmp", 01777, own_user()));
    return {};
}

Status AllocDir::build_private(const std::string& task) const {
    DROVER_TRY(const auto alloc, Directory::open(path_));
    DROVER_CHECK(reset_dir(alloc, task + "/private", 0700, own_user()));
    return {};
}

Status AllocDir::build_view(const std::string& task, Owner owner) const {
    DROVER_CHECK(make_dirs(mounts_root_, 0711));  // trusted path: configured
    DROVER_TRY(const auto views, open_configured(mounts_root_));
    DROVER_CHECK(reset_dir(views, id_ + "-" + task, 0710, owner));
    return {};
}

Status AllocDir::destroy() const {
    if (!mounts_root_.empty() && path_exists(mounts_root_)) {  // trusted path: configured
        DROVER_TRY(const auto views, open_configured(mounts_root_));
        DROVER_TRY(const auto names, views.list());
        for (const auto& name : names)
            if (starts_with(name, id_ + "-")) DROVER_CHECK(unmount_and_remove(views, name));
    }
    const auto root = open_configured(root_);
    if (!root) return root.error().code() == Code::NotFound ? Status() : root.error();
    DROVER_CHECK(unmount_and_remove(*root, id_));
    return DiskImage(root_, id_).remove();
}

Result<Directory> AllocDir::open_logs() const {
    DROVER_TRY(const auto alloc, Directory::open(path_));
    return alloc.subdir("alloc/logs");
}

Result<Directory::Entry> AllocDir::find_visible(const std::string& path) const {
    DROVER_TRY(const auto alloc, Directory::open(path_));
    auto entry = alloc.find(path, Links::SameMount);
    if (!entry) return open_error(path, entry.error());
    // Where it really is, whatever links were walked: <task>/secrets and <task>/private are never shown.
    const auto parts = split(relative(entry->path.substr(path_.size())), '/');
    if (parts.size() > 2 && parts[0] != "alloc" && is_secret(parts[1])) return prohibited(path);
    return entry;
}

Result<std::vector<model::AllocFileInfo>> AllocDir::list(const std::string& path) const {
    DROVER_TRY(auto found, find_visible(path));
    const auto dir = Directory::from(std::move(found));
    if (!dir) return open_error(path, dir.error());
    DROVER_TRY(const auto names, dir->list());
    std::vector<model::AllocFileInfo> infos;
    for (const auto& name : names)
        if (const auto entry = dir->find(name)) infos.push_back(file_info(name, *entry));
    return infos;
}

Result<model::AllocFileInfo> AllocDir::stat(const std::string& path) const {
    DROVER_TRY(const auto entry, find_visible(path));
    const auto clean = relative(path);
    const auto slash = clean.find_last_of('/');
    auto info = file_info(slash == std::string::npos ? clean : clean.substr(slash + 1), entry);
    const auto readable = entry.open(O_RDONLY);
    info.set_content_type(readable ? sniff(readable->get()) : "application/octet-stream");
    return info;
}

Result<UniqueFd> AllocDir::open(const std::string& path) const {
    DROVER_TRY(const auto entry, find_visible(path));
    if (S_ISDIR(entry.mode)) return make_error(Code::InvalidArgument, "file {:?} is a directory", path);
    if (!S_ISREG(entry.mode)) return make_error(Code::InvalidArgument, "{:?} is not a regular file", path);
    auto file = entry.open(O_RDONLY);
    if (!file) return open_error(path, file.error());
    return file;
}

std::string file_mode_text(mode_t mode) {
    std::string text;
    if (S_ISDIR(mode)) text += 'd';
    if (S_ISLNK(mode)) text += 'L';
    if (S_ISFIFO(mode)) text += 'p';
    if (S_ISSOCK(mode)) text += 'S';
    if (S_ISCHR(mode)) text += "Dc";
    if (S_ISBLK(mode)) text += 'D';
    if ((mode & S_ISUID) != 0) text += 'u';
    if ((mode & S_ISGID) != 0) text += 'g';
    if ((mode & S_ISVTX) != 0) text += 't';
    if (text.empty()) text = "-";
    const char* letters = "rwxrwxrwx";
    for (int i = 0; i < 9; ++i) text += (mode & (0400u >> i)) != 0 ? letters[i] : '-';
    return text;
}

}  // namespace drover::agent
