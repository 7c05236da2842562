// SPDX-License-Identifier: Apache-2.0
#include "agent/remote/upload.h"

#include <sys/stat.h>

#include <boost/asio/strand.hpp>

#include "agent/allocdir/task_files.h"
#include "agent/remote/session_handle.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

constexpr size_t kUploadRootParts = 2;  // path components in a root such as alloc/data
constexpr size_t kUploadPartsMax = 64;

Result<std::vector<std::string>> upload_path(const ports::UploadRequest& request,
                                             const std::vector<std::string>& tasks) {
    auto parts = split(request.path, '/');
    std::erase_if(parts, [](const std::string& part) { return part.empty() || part == "."; });
    if (parts.size() > kUploadPartsMax)
        return make_error(Code::InvalidArgument, "the path has {} components; the limit is {}", parts.size(),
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

// Returns the owner for files uploaded into a root-owned directory: the task's user or, in the shared alloc/
// directory, the user of the first non-root task.
std::optional<Owner> upload_user(const std::string& alloc_dir, const std::vector<std::string>& tasks,
                                 const std::string& first_part) {
    for (const auto& task : tasks) {
        if (first_part != "alloc" && first_part != task) continue;
        if (const auto owner = task_file_owner(alloc_dir, task); owner && owner->uid != 0) return owner;
    }
    return std::nullopt;
}

Owner upload_owner(const Directory& dir, std::optional<Owner> user) {
    return user && dir.self().owner.uid == 0 ? *user : dir.self().owner;
}

Result<Directory> walk_to_folder(const std::string& alloc_dir, const std::vector<std::string>& parts,
                                 std::optional<Owner> user) {
    DROVER_TRY(auto at, Directory::open(alloc_dir));
    for (size_t i = 0; i < parts.size(); ++i) {
        if (i >= kUploadRootParts && !at.exists(parts[i]))
            DROVER_CHECK(at.ensure_dir(parts[i], {at.self().mode & 01777u, upload_owner(at, user)}));
        DROVER_TRY(auto next, at.find(parts[i]));
        if (!S_ISDIR(next.mode))
            return make_error(Code::PermissionDenied, "expected a directory, found a {}: {:?}",
                              S_ISLNK(next.mode) ? "symbolic link" : "file", parts[i]);
        if (next.is_mount || next.device != at.self().device)
            return make_error(Code::PermissionDenied,
                              "expected a directory of the allocation, found a mount: {:?}", parts[i]);
        DROVER_TRY(at, Directory::from(std::move(next)));
    }
    return at;
}

// After begin(), all methods run on `strand`.
class Upload {
 public:
    Upload(boost::asio::thread_pool& pool, ports::UploadRequest request)
        : strand(boost::asio::make_strand(pool)), request_(std::move(request)) {}
    ~Upload() { discard(); }
    Upload(const Upload&) = delete;
    Upload& operator=(const Upload&) = delete;

    Status begin(const std::string& alloc_dir, std::vector<std::string> parts, std::optional<Owner> user) {
        if (!request_.directory) {
            name_ = parts.back();
            parts.pop_back();
        }
        DROVER_TRY(folder_, walk_to_folder(alloc_dir, parts, user));
        if (request_.directory) {
            end_.set({});
            return {};
        }
        DROVER_TRY(file_, folder_->create(temp_name_, {request_.mode & 0777u, upload_owner(*folder_, user)}));
        return {};
    }

    void read(SessionEnd::Reader done) { end_.await(std::move(done)); }
    void write(const ports::ExecInput& input, const std::function<void(Status)>& done) {
        if (end_.reached()) return done(Error(Code::OutOfRange, "the upload has ended"));
        Status status = append(input.stdin_bytes);
        if (status && input.stdin_closed) status = commit();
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
    Status commit() {
        if (received_ != request_.size) return wrong_size();
        if (::fsync(file_.get()) != 0) return Error::from_errno(fmt::format("sync {:?}", name_));
        DROVER_CHECK(folder_->rename(temp_name_, *folder_, name_));
        file_.reset();
        return {};
    }
    void discard() {
        if (file_) static_cast<void>(folder_->remove(temp_name_));
        file_.reset();
    }

    const ports::UploadRequest request_;
    const std::string temp_name_ = ".upload-" + new_uuid();
    std::string name_;
    std::optional<Directory> folder_;
    UniqueFd file_;  // open while the temporary file exists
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
        return make_error(Code::InvalidArgument, "the file has {} bytes; the upload limit is {}",
                          request.size, kUploadBytesMax);
    auto upload = std::make_shared<Upload>(pool, request);
    const auto user = upload_user(alloc_dir, tasks, parts.front());
    DROVER_CHECK(upload->begin(alloc_dir, std::move(parts), user));
    return session_of(std::move(upload));
}

}  // namespace drover::agent
