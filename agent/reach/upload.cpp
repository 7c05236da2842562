// SPDX-License-Identifier: Apache-2.0
#include "agent/reach/upload.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <boost/asio/strand.hpp>

#include "agent/allocdir/beneath.h"
#include "agent/reach/session_handle.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

constexpr size_t kUploadRootParts = 2;  // alloc/data
constexpr size_t kUploadPartsMax = 64;

Result<std::vector<std::string>> upload_path(const ports::UploadRequest& request,
                                             const std::vector<std::string>& tasks) {
    auto parts = split(request.path, '/');
    std::erase_if(parts, [](const std::string& part) { return part.empty() || part == "."; });
    if (parts.size() > kUploadPartsMax)
        return make_error(Code::InvalidArgument, "the path has {} parts; at most {}", parts.size(),
                          kUploadPartsMax);
    const auto has = [](const auto& list, const std::string& one) {
        return std::find(list.begin(), list.end(), one) != list.end();
    };
    if (parts.size() >= kUploadRootParts + (request.directory ? 0 : 1) && !has(parts, "..") &&
        request.path.find('\0') == std::string::npos) {
        if (parts[0] == "alloc" && (parts[1] == "data" || parts[1] == "tmp")) return parts;
        if (has(tasks, parts[0]) && (parts[1] == "local" || parts[1] == "tmp")) return parts;
    }
    return make_error(Code::PermissionDenied,
                      "expected a path beneath alloc/data, alloc/tmp, <task>/local or <task>/tmp, found {:?}",
                      request.path);
}

struct UploadFolder {
    UniqueFd fd;
    struct statx about {};

    Owner owner() const { return {about.stx_uid, about.stx_gid}; }
};

Result<UploadFolder> look_at_folder(int dir, const std::string& name) {
    UploadFolder folder{UniqueFd(::openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC))};
    if (!folder.fd ||
        ::statx(folder.fd.get(), "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_MNT_ID, &folder.about) != 0)
        return Error::from_errno(name);
    if (S_ISDIR(folder.about.stx_mode)) return folder;
    return make_error(Code::PermissionDenied, "expected a directory, found a {}: {:?}",
                      S_ISLNK(folder.about.stx_mode) ? "symbolic link" : "file", name);
}

Result<UploadFolder> walk_to_folder(const std::string& alloc_dir, const std::vector<std::string>& parts) {
    DROVER_TRY(auto at, look_at_folder(AT_FDCWD, alloc_dir));
    for (size_t i = 0; i < parts.size(); ++i) {
        auto next = look_at_folder(at.fd.get(), parts[i]);
        if (!next && next.error().code() == Code::NotFound && i >= kUploadRootParts) {
            DROVER_CHECK(enter_folder(at.fd, parts[i], at.owner(), at.about.stx_mode & 01777u));
            next = look_at_folder(at.fd.get(), parts[i]);
        }
        if (!next) return std::move(next).error();
        const auto mount = [](const struct statx& of) {
            return std::tuple(of.stx_mnt_id, of.stx_dev_major, of.stx_dev_minor);
        };
        if (mount(next->about) != mount(at.about))
            return make_error(Code::PermissionDenied,
                              "expected a directory of the allocation, found a mount: {:?}", parts[i]);
        at = std::move(*next);
    }
    return at;
}

// All of it on its strand, but for begin().
class Upload {
 public:
    Upload(boost::asio::thread_pool& pool, ports::UploadRequest request)
        : strand(boost::asio::make_strand(pool)), request_(std::move(request)) {}
    ~Upload() { discard(); }
    Upload(const Upload&) = delete;
    Upload& operator=(const Upload&) = delete;

    Status begin(const std::string& alloc_dir, std::vector<std::string> parts) {
        if (!request_.directory) {
            name_ = parts.back();
            parts.pop_back();
        }
        DROVER_TRY(folder_, walk_to_folder(alloc_dir, parts));
        if (request_.directory) {
            end_.set({});
            return {};
        }
        file_.reset(
            ::openat(folder_.fd.get(), beside_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
        if (!file_) return Error::from_errno("create a file");
        return {};
    }

    void read(SessionEnd::Reader done) { end_.await(std::move(done)); }
    void write(const ports::ExecInput& input, const std::function<void(Status)>& done) {
        if (end_.reached()) return done(Error(Code::OutOfRange, "the upload is over"));
        Status status = append(input.stdin_bytes);
        if (status && input.stdin_closed) status = put_in_place();
        if (!status || input.stdin_closed) {
            discard();
            end_.set(status);
        }
        done(std::move(status));
    }
    void cancel() {
        discard();
        end_.cancel();
    }

    boost::asio::strand<boost::asio::thread_pool::executor_type> strand;

 private:
    Error wrong_size() const {
        return make_error(Code::InvalidArgument, "expected {} bytes, got {}", request_.size, received_);
    }
    Status append(std::string_view bytes) {
        received_ += bytes.size();
        if (received_ > request_.size) return wrong_size();
        return write_all(file_.get(), bytes);
    }
    Status put_in_place() {
        if (received_ != request_.size) return wrong_size();
        DROVER_CHECK(give(file_, folder_.owner(), request_.mode & 0777u, name_));
        if (::fsync(file_.get()) != 0 ||
            ::renameat(folder_.fd.get(), beside_.c_str(), folder_.fd.get(), name_.c_str()) != 0)
            return Error::from_errno(fmt::format("put {:?} in place", name_));
        file_.reset();
        return {};
    }
    void discard() {
        if (file_) ::unlinkat(folder_.fd.get(), beside_.c_str(), 0);
        file_.reset();
    }

    const ports::UploadRequest request_;
    const std::string beside_ = ".upload-" + new_uuid();
    std::string name_;
    UploadFolder folder_;
    UniqueFd file_;  // open for as long as it is called beside_
    uint64_t received_ = 0;
    SessionEnd end_;
};

}  // namespace

Result<std::unique_ptr<ports::ExecSession>> receive_upload(const std::string& alloc_dir,
                                                           const std::vector<std::string>& tasks,
                                                           const ports::UploadRequest& request,
                                                           boost::asio::thread_pool& pool) {
    DROVER_TRY(auto parts, upload_path(request, tasks));
    if (request.size > kUploadBytesMax)
        return make_error(Code::InvalidArgument, "the file has {} bytes; an upload has at most {}",
                          request.size, kUploadBytesMax);
    auto upload = std::make_shared<Upload>(pool, request);
    DROVER_CHECK(upload->begin(alloc_dir, std::move(parts)));
    return session_of(std::move(upload));
}

}  // namespace drover::agent
