// SPDX-License-Identifier: Apache-2.0
#include "cli/alloc/alloc_download.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "api/client/request_failure.h"
#include "base/files.h"
#include "base/uuid.h"
#include "cli/framework/support.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int kDownloadDepthMax = 100;

// The API returns modes like "-rw-r--r--", prefixed with letters for the file type and special bits.
bool is_plain_file(const model::AllocFileInfo& info) {
    return !info.is_dir() && info.file_mode().find_first_of("LpSD") == std::string::npos;
}

mode_t permissions_of(const model::AllocFileInfo& info) {
    mode_t mode = 0;
    for (const char letter : info.file_mode()) mode = (mode << 1 | (letter == '-' ? 0 : 1)) & 0777u;
    return mode;
}

class Downloader {
 public:
    Downloader(Invocation& in, api::Client& client, std::string alloc_id)
        : in_(in), client_(client), alloc_id_(std::move(alloc_id)) {}

    std::string route(std::string_view operation) const {
        return fmt::format("/v1/client/fs/{}/{}", operation, alloc_id_);
    }

    Status file(const std::string& source, const model::AllocFileInfo& info, int dir_fd,
                const std::string& name) {
        const auto temporary = ".download-" + new_uuid();
        const UniqueFd out(::openat(dir_fd, temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                                    permissions_of(info)));
        if (!out) return Error::from_errno(fmt::format("create {}", quoted(name)));
        auto status = content(source, info.size(), out.get());
        if (status && ::renameat(dir_fd, temporary.c_str(), dir_fd, name.c_str()) != 0)
            status = Error::from_errno(fmt::format("rename the download to {}", quoted(name)));
        if (!status) ::unlinkat(dir_fd, temporary.c_str(), 0);
        return status;
    }

    Status directory(const std::string& source, int dir_fd, const std::string& name, int depth) {
        if (depth > kDownloadDepthMax)
            return make_error(Code::InvalidArgument, "{}: more than {} directories deep", source,
                              kDownloadDepthMax);
        DROVER_TRY(const auto entries,
                   get_list<model::AllocFileInfo>(client_, route("ls"), {{"path", source}}));
        if (::mkdirat(dir_fd, name.c_str(), 0777) != 0 && errno != EEXIST)
            return Error::from_errno(fmt::format("create directory {}", quoted(name)));
        const UniqueFd inside(::openat(dir_fd, name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
        if (!inside)
            return Error::from_errno(fmt::format("open directory {} in the destination", quoted(name)));
        for (const auto& entry : entries) {
            if (entry.name().empty() || copied_name(entry.name()) != entry.name() ||
                entry.name().find('\0') != std::string::npos)
                return make_error(Code::InvalidArgument, "{}: expected a file name from the agent, found {}",
                                  source, quoted(entry.name()));
            const auto path = join_path(source, entry.name());
            if (!entry.is_dir() && !is_plain_file(entry)) {
                in_.io.warn_line(fmt::format("Skipped {}: not a regular file or a directory", quoted(path)));
                continue;
            }
            auto status = entry.is_dir() ? directory(path, inside.get(), entry.name(), depth + 1)
                                         : file(path, entry, inside.get(), entry.name());
            if (!status && !is_denied_by_agent(status.error())) return status;
            if (!status) print_warning(in_, "Skipped {}: {}", quoted(path), status.error());
        }
        return {};
    }

 private:
    // Returns true if the agent denied access (to secrets or mounts), as opposed to a local permission error.
    static bool is_denied_by_agent(const Error& error) {
        return error.code() == Code::PermissionDenied && error.detail<api::ErrorResponse>();
    }

    // Downloads a file into the descriptor `out`. Stops after `size` bytes, the size in the directory
    // listing, because a log file may grow faster than it is downloaded.
    Status content(const std::string& source, int64_t size, int out) {
        if (size == 0) return {};
        int64_t got = 0;
        Status written;
        DROVER_CHECK(client_.stream(route("readat"),
                                    {{"path", source}, {"offset", "0"}, {"limit", std::to_string(size)}},
                                    [&](std::string_view chunk) {
                                        got += static_cast<int64_t>(chunk.size());
                                        written = write_all(out, chunk);
                                        return written && got <= size;
                                    }));
        if (!written || got == size) return written;
        return make_error(Code::Aborted,
                          "{}: expected {} bytes, got {}; the file changed during the download", source, size,
                          got);
    }

    Invocation& in_;
    api::Client& client_;
    const std::string alloc_id_;
};

}  // namespace

std::string copied_name(std::string_view path) {
    path = path.substr(0, path.find_last_not_of('/') + 1);
    path.remove_prefix(path.rfind('/') + 1);
    return path == "." || path == ".." ? "" : std::string(path);
}

Status download_from_alloc(Invocation& in, api::Client& client, const std::string& alloc_id,
                           const std::string& source, const std::string& destination) {
    Downloader download(in, client, alloc_id);
    model::AllocFileInfo info;
    DROVER_CHECK(client.get_message(download.route("stat"), info, {{"path", source}}));
    if (!info.is_dir() && !is_plain_file(info))
        return make_error(Code::InvalidArgument, "expected a file or a directory, found {}",
                          info.file_mode());
    struct stat target_stat {};
    const bool exists = ::stat(destination.c_str(), &target_stat) == 0;
    std::string parent = destination, name = copied_name(source);
    if (!exists && destination.ends_with('/')) {
        DROVER_CHECK(make_dirs(destination, 0755));
    } else if (!exists || !S_ISDIR(target_stat.st_mode)) {
        name = copied_name(destination);
        parent = destination.substr(0, destination.rfind('/') + 1) + ".";
        // Never rename a file over a device such as /dev/stdout.
        if (exists && (!S_ISREG(target_stat.st_mode) || parent == "/dev/."))
            return make_error(Code::InvalidArgument,
                              "{} is a device or a pipe; to print a file, use 'alloc fs'",
                              quoted(destination));
    }
    const UniqueFd dir_fd(::open(parent.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!dir_fd) return Error::from_errno(parent);
    if (info.is_dir()) return download.directory(source, dir_fd.get(), name.empty() ? "." : name, 0);
    return download.file(source, info, dir_fd.get(), name);
}

}  // namespace drover::cli
