// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/transfers.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <filesystem>

#include "base/clock.h"
#include "base/files.h"

namespace drover::server {
namespace {

constexpr size_t kTransfersMax = 8;
constexpr int64_t kTransferExpiryNs = 5 * kMinute;
// After this idle time, a transfer may be evicted to make room for a new one.
constexpr int64_t kTransferStalledNs = 30 * kSecond;
constexpr uint64_t kTransferBytesMax = 1ull << 40;

}  // namespace

Result<UniqueFd> Transfers::make() const {
    std::error_code ignored;
    std::string path = join_path(dir_.empty() ? std::filesystem::temp_directory_path(ignored).string() : dir_,
                                 "transfer-XXXXXX");
    UniqueFd file(::mkostemp(path.data(), O_CLOEXEC));
    if (!file || ::unlink(path.c_str()) != 0) return Error::from_errno(fmt::format("create {}", path));
    return file;
}

Result<UniqueFd> Transfers::stage(const std::function<Status(int fd)>& write) const {
    if (auto file = make(); file && write(file->get())) return file;
    UniqueFd memory(::memfd_create("transfer", MFD_CLOEXEC));
    if (!memory) return Error::from_errno("create a snapshot in memory");
    DROVER_CHECK(write(memory.get()));
    return memory;
}

Status Transfers::offer(const std::string& id, UniqueFd file, uint64_t size, int64_t now) {
    const std::lock_guard lock(mutex_);
    if (files_.size() >= kTransfersMax)
        std::erase_if(files_,
                      [&](const auto& other) { return now - other.second.used >= kTransferStalledNs; });
    if (files_.size() >= kTransfersMax)
        return make_error(Code::ResourceExhausted, "{} snapshot transfers are already in progress",
                          kTransfersMax);
    files_[id] = {std::move(file), size, now};
    return {};
}

Result<Transfers::File*> Transfers::find(const std::string& id, int64_t now) {
    const auto found = files_.find(id);
    if (found == files_.end())
        return make_error(Code::NotFound,
                          "snapshot transfer {} has expired or was started on another server: try again", id);
    found->second.used = now;
    return &found->second;
}

Result<std::string> Transfers::read(const std::string& id, uint64_t offset, int64_t now) {
    const std::lock_guard lock(mutex_);
    DROVER_TRY(auto* file, find(id, now));
    std::string data(kChunkBytes, '\0');
    const auto count = ::pread(file->fd.get(), data.data(), data.size(), static_cast<off_t>(offset));
    if (count < 0) return Error::from_errno("read the snapshot");
    data.resize(static_cast<size_t>(count));
    if (offset + data.size() >= file->size) files_.erase(id);
    return data;
}

Status Transfers::write(const std::string& id, uint64_t offset, std::string_view data, int64_t now) {
    if (offset == 0) {
        DROVER_TRY(auto made, make());
        DROVER_CHECK(offer(id, std::move(made), 0, now));
    }
    const std::lock_guard lock(mutex_);
    DROVER_TRY(auto* file, find(id, now));
    if (offset > file->size || offset + data.size() > kTransferBytesMax)
        return make_error(Code::InvalidArgument, "invalid chunk offset {}: {} bytes received so far", offset,
                          file->size);
    if (::lseek(file->fd.get(), static_cast<off_t>(offset), SEEK_SET) < 0)
        return Error::from_errno("store the uploaded snapshot");
    if (auto written = write_all(file->fd.get(), data); !written) {
        files_.erase(id);
        return std::move(written).context("store the uploaded snapshot");
    }
    file->size = offset + data.size();
    return {};
}

Result<UniqueFd> Transfers::take(const std::string& id, uint64_t size) {
    const std::lock_guard lock(mutex_);
    DROVER_TRY(auto* file, find(id, 0));
    if (file->size != size)
        return make_error(Code::NotFound, "received {} of the snapshot's {} bytes: try again", file->size,
                          size);
    auto out = std::move(file->fd);
    files_.erase(id);
    if (::lseek(out.get(), 0, SEEK_SET) != 0) return Error::from_errno("read the uploaded snapshot");
    return out;
}

std::optional<int64_t> Transfers::expire(const std::string& id, int64_t now) {
    const std::lock_guard lock(mutex_);
    const auto found = files_.find(id);
    if (found == files_.end()) return std::nullopt;
    if (const auto deadline = found->second.used + kTransferExpiryNs; now < deadline) return deadline;
    files_.erase(found);
    return std::nullopt;
}

}  // namespace drover::server
