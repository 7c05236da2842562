// SPDX-License-Identifier: Apache-2.0
// The `alloc cp` command, and its uploads to an allocation: one request per file or directory.
#include <fcntl.h>
#include <sys/stat.h>

#include "api/exec/exec_frames.h"
#include "base/files.h"
#include "cli/alloc/alloc_download.h"
#include "cli/alloc/alloc_pick.h"
#include "cli/alloc/alloc_stream.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Returns true if the argument has the form ALLOC:PATH. A local file with a colon in its name must be written
// as ./a:b.
bool is_in_alloc(const std::string& argument) {
    return argument.find(':') != std::string::npos && argument.find_first_of("/.:") != 0;
}

class Uploader {
 public:
    Uploader(Invocation& in, api::Client& client, std::string alloc_id)
        : in_(in), client_(client), alloc_id_(std::move(alloc_id)) {}

    Status copy(const std::string& source, std::string destination) {
        struct stat file_stat {};
        if (::stat(source.c_str(), &file_stat) != 0) return Error::from_errno(source);
        if (!S_ISDIR(file_stat.st_mode) && !S_ISREG(file_stat.st_mode))
            return Error(Code::InvalidArgument, "expected a file or a directory, found a pipe or a device");
        if (destination.ends_with('/') || is_remote_directory(destination))
            destination = join_path(destination, copied_name(source));
        return S_ISDIR(file_stat.st_mode) ? directory(source, destination) : file(source, destination);
    }

 private:
    // Returns true if `path` is a directory in the allocation. If the ACL token may not read the path, this
    // returns false, and the user has to mark a directory with a trailing slash.
    bool is_remote_directory(const std::string& path) {
        model::AllocFileInfo info;
        return client_.get_message("/v1/client/fs/stat/" + alloc_id_, info, {{"path", path}}) &&
               info.is_dir();
    }

    Status directory(const std::string& source, const std::string& destination) {
        DROVER_TRY(const auto names, list_dir(source));
        DROVER_CHECK(make_directory(destination));
        for (const auto& name : names) {
            const auto from = join_path(source, name), to = join_path(destination, name);
            struct stat file_stat {};
            if (::lstat(from.c_str(), &file_stat) != 0) return Error::from_errno(from);
            if (S_ISDIR(file_stat.st_mode))
                DROVER_CHECK(directory(from, to));
            else if (S_ISREG(file_stat.st_mode))
                DROVER_CHECK(file(from, to).context(name));
            else
                in_.io.warn_line(fmt::format("Skipped {}: not a regular file or a directory", quoted(from)));
        }
        return {};
    }

    Status make_directory(const std::string& path) {
        boost::asio::io_context io;
        DROVER_TRY(const auto call, api::ExecCall::open(client_, alloc_id_, "upload",
                                                        {{"path", path}, {"directory", "true"}}, io));
        return run_alloc_call(*call, io);
    }

    Status file(const std::string& source, const std::string& destination) {
        const UniqueFd fd(::open(source.c_str(), O_RDONLY | O_CLOEXEC));
        struct stat file_stat {};
        if (!fd || ::fstat(fd.get(), &file_stat) != 0) return Error::from_errno(source);
        const api::QueryParams query = {{"path", destination},
                                        {"size", std::to_string(file_stat.st_size)},
                                        {"mode", fmt::format("{:03o}", file_stat.st_mode & 0777u)}};
        boost::asio::io_context io;
        DROVER_TRY(const auto call, api::ExecCall::open(client_, alloc_id_, "upload", query, io));
        Status reading;
        std::function<void()> send_chunk = [&] {
            std::string chunk(api::kExecPieceBytes, '\0');
            const ssize_t size = ::read(fd.get(), chunk.data(), chunk.size());
            if (size < 0) {
                reading = Error::from_errno(source);
                return io.stop();
            }
            if (size == 0) return call->send({.stdin_closed = true}, nullptr);
            chunk.resize(static_cast<size_t>(size));
            call->send({.stdin_bytes = std::move(chunk)}, send_chunk);
        };
        send_chunk();
        DROVER_CHECK(run_alloc_call(*call, io));
        return reading;
    }

    Invocation& in_;
    api::Client& client_;
    const std::string alloc_id_;
};

int alloc_copy(Invocation& in) {
    const auto &source = in.args[0], &destination = in.args[1];
    const bool out = is_in_alloc(source);
    if (out == is_in_alloc(destination) || source.empty() || destination.empty())
        return usage_error(in,
                           fmt::format("Expected one <allocation>:<path> and one local path, found {} and {}",
                                       quoted(source), quoted(destination)));
    const auto& remote = out ? source : destination;
    const auto name = remote.substr(0, remote.find(':'));
    const auto path = remote.size() > name.size() + 1 ? remote.substr(name.size() + 1) : "/";
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto alloc = pick_alloc_or_job(in, *client, name);
    if (!alloc) return kExitError;
    const auto copied = out ? download_from_alloc(in, *client, alloc->id(), path, destination)
                            : Uploader(in, *client, alloc->id()).copy(source, path);
    return copied ? kExitOk : fail(in, "Error copying {}: {}", quoted(source), copied.error());
}

}  // namespace

std::vector<Command> alloc_copy_commands() {
    return {
        {.name = "alloc cp",
         .synopsis = "Copies files to or from an allocation",
         .usage = "[options] <source> <destination>",
         .description = "One argument has the form <allocation>:<path>, with a path as for 'alloc fs'. If "
                        "the destination is a directory or ends with a slash, the source is copied into it. "
                        "Symbolic links and devices inside directories are skipped.\n\nDownloads require the "
                        "read-fs capability. Uploads require alloc-exec, must go below alloc/data, "
                        "alloc/tmp, <task>/local or <task>/tmp, and are limited to 1 GiB per file.",
         .flags = {kByJob, kGroup, kVerbose},
         .args = {2, 2, "This command takes two arguments: <source> and <destination>"},
         .run = alloc_copy},
    };
}

}  // namespace drover::cli
