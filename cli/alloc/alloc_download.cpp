// SPDX-License-Identifier: Apache-2.0
#include "cli/alloc/alloc_download.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/files.h"
#include "base/uuid.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int kDownloadDepthMax = 100;

// Modes come as "-rw-r--r--", with letters for the kind and the special bits in front.
bool is_plain_file(const model::AllocFileInfo& info) {
    return !info.is_dir() && info.file_mode().find_first_of("LpSD") == std::string::npos;
}

mode_t permissions_of(const model::AllocFileInfo& info) {
    mode_t mode = 0;
    for (const char letter : info.file_mode()) mode = (mode << 1 | (letter == '-' ? 0 : 1)) & 0777u;
    return mode;
}

class Download {
 public:
    Download(Invocation& in, api::Client& client, std::string alloc_id)
        : in_(in), client_(client), alloc_id_(std::move(alloc_id)) {}

    std::string route(std::string_view verb) const {
        return fmt::format("/v1/client/fs/{}/{}", verb, alloc_id_);
    }

    Status file(const std::string& source, const model::AllocFileInfo& info, int folder,
                const std::string& name) {
        const auto beside = ".download-" + new_uuid();
        const UniqueFd out(
            ::openat(folder, beside.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, permissions_of(info)));
        if (!out) return Error::from_errno(fmt::format("create {}", quoted(name)));
        auto status = content(source, info.size(), out.get());
        if (status && ::renameat(folder, beside.c_str(), folder, name.c_str()) != 0)
            status = Error::from_errno(fmt::format("put {} in place", quoted(name)));
        if (!status) ::unlinkat(folder, beside.c_str(), 0);
        return status;
    }

    Status directory(const std::string& source, int folder, const std::string& name, int depth) {
        if (depth > kDownloadDepthMax)
            return make_error(Code::InvalidArgument, "{}: more than {} directories deep", source,
                              kDownloadDepthMax);
        DROVER_TRY(const auto entries,
                   get_list<model::AllocFileInfo>(client_, route("ls"), {{"path", source}}));
        if (::mkdirat(folder, name.c_str(), 0777) != 0 && errno != EEXIST)
            return Error::from_errno(fmt::format("make {}", quoted(name)));
        const UniqueFd inside(::openat(folder, name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
        if (!inside) return Error::from_errno(fmt::format("enter {} in the destination", quoted(name)));
        for (const auto& entry : entries) {
            if (entry.name().empty() || copied_name(entry.name()) != entry.name() ||
                entry.name().find('\0') != std::string::npos)
                return make_error(Code::InvalidArgument,
                                  "{}: expected the name of a file, the agent lists {}", source,
                                  quoted(entry.name()));
            const auto path = join_path(source, entry.name());
            if (!entry.is_dir() && !is_plain_file(entry)) {
                in_.io.warn_line(fmt::format("Left out {}: neither a file nor a directory", quoted(path)));
                continue;
            }
            auto status = entry.is_dir() ? directory(path, inside.get(), entry.name(), depth + 1)
                                         : file(path, entry, inside.get(), entry.name());
            if (!status && !is_withheld(status.error())) return status;
            if (!status)
                in_.io.warn_line(fmt::format("Left out {}: {}", quoted(path), status.error().message()));
        }
        return {};
    }

 private:
    // Secrets and mounts, which the agent shows to nobody; not what this machine refuses.
    static bool is_withheld(const Error& error) {
        return error.code() == Code::PermissionDenied &&
               error.message().starts_with("Unexpected response code");
    }

    // As much as there was when it was listed: a log may grow faster than it is read.
    Status content(const std::string& source, int64_t size, int out) {
        if (size == 0) return {};
        int64_t got = 0;
        Status written;
        DROVER_CHECK(client_.stream(route("readat"),
                                    {{"path", source}, {"offset", "0"}, {"limit", std::to_string(size)}},
                                    [&](std::string_view piece) {
                                        got += static_cast<int64_t>(piece.size());
                                        written = write_all(out, piece);
                                        return written && got <= size;
                                    }));
        if (!written || got == size) return written;
        return make_error(Code::Aborted, "{}: expected {} bytes, got {}; it has changed meanwhile", source,
                          size, got);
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
    Download download(in, client, alloc_id);
    model::AllocFileInfo info;
    DROVER_CHECK(client.get_message(download.route("stat"), info, {{"path", source}}));
    if (!info.is_dir() && !is_plain_file(info))
        return make_error(Code::InvalidArgument, "expected a file or a directory, found {}",
                          info.file_mode());
    struct stat there {};
    const bool exists = ::stat(destination.c_str(), &there) == 0;
    std::string parent = destination, name = copied_name(source);
    if (!exists && destination.ends_with('/')) {
        DROVER_CHECK(make_dirs(destination, 0755));
    } else if (!exists || !S_ISDIR(there.st_mode)) {
        name = copied_name(destination);
        parent = destination.substr(0, destination.rfind('/') + 1) + ".";
        // Never in the place of /dev/stdout or its like.
        if (exists && (!S_ISREG(there.st_mode) || parent == "/dev/."))
            return make_error(Code::InvalidArgument, "{} is a device or a pipe; 'alloc fs' prints a file",
                              quoted(destination));
    }
    const UniqueFd folder(::open(parent.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!folder) return Error::from_errno(parent);
    if (info.is_dir()) return download.directory(source, folder.get(), name.empty() ? "." : name, 0);
    return download.file(source, info, folder.get(), name);
}

}  // namespace drover::cli
