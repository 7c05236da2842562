// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/downloads.h"

#include <fcntl.h>

#include "base/contain.h"
#include "base/files.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

// The download of one blob. The digest identifies the content, so resuming needs no validator.
class BlobDownload {
 public:
    BlobDownload(Registry& registry, Transfer& transfer, const Downloads::Item& item,
                 std::atomic<uint64_t>& received)
        : registry_(registry), transfer_(transfer), blob_(item.blob), path_(item.path), received_(received) {}

    Status run() {
        file_.reset(::open(path_.c_str(), O_RDWR | O_APPEND | O_CLOEXEC));
        if (!file_) return Error::from_errno("open " + path_);
        DROVER_CHECK(read_existing());
        const bool resumed = size_ > 0;
        Status status = fetch_rest();
        if (status) status = verify_digest(hex(hasher_.finish()), blob_.digest);
        if (status) return {};
        if (status.error().code() == Code::NotFound && blob_.external)
            return make_error(Code::Unimplemented, "layers stored outside the registry are not supported");
        if (status.error().code() != Code::DataLoss) return status;
        ::unlink(path_.c_str());
        return std::move(status).error().with_retry(Retry{resumed});
    }

 private:
    static constexpr size_t kChunkBytes = 256u << 10;

    Status read_existing() {
        for (std::string buffer(kChunkBytes, '\0'); !transfer_.canceller().cancelled();) {
            const ssize_t size = ::read(file_.get(), buffer.data(), buffer.size());
            if (size < 0) return Error::from_errno("read " + path_);
            if (size == 0) return {};
            count({buffer.data(), static_cast<size_t>(size)});
            transfer_.note_activity();
        }
        return Error(Code::Cancelled, "cancelled");
    }

    Status fetch_rest() {
        http::Retrier retrier = transfer_.retrier({.attempts_max = kBlobAttemptsMax});
        while (size_ < blob_.size) {
            const uint64_t before = size_;
            http::Headers failure;
            Status status = request_once(failure);
            if (status || size_ == blob_.size) break;
            if (size_ > before) retrier.reset();
            DROVER_CHECK(retrier.wait(std::move(status).error(), failure));
        }
        return {};
    }

    Status request_once(http::Headers& failure) {
        DROVER_TRY(const auto reply, registry_.get_blob(blob_.digest, size_, failure));
        if (reply->status() == 416) return wrong_size(fmt::format("at most {}", size_));
        // A server that ignores Range starts at the beginning.
        uint64_t position = 0;
        if (reply->status() == 206) {
            if (!reply->header("content-range").starts_with(fmt::format("bytes {}-", size_)))
                return lost("the response does not have the requested byte range");
            position = size_;
        } else if (const auto length = parse_uint(reply->header("content-length"));
                   length && *length != blob_.size) {
            return wrong_size(std::to_string(*length));
        }
        for (;;) {
            const auto piece = reply->read(transfer_.read_deadline());
            if (!piece) return registry_.connection_error(piece.error());
            if (piece->empty()) return size_ == blob_.size ? Status() : lost("the response ended early");
            transfer_.note_activity();
            const std::string_view fresh =
                std::string_view(*piece).substr(std::min<uint64_t>(size_ - position, piece->size()));
            position += piece->size();
            if (position > blob_.size) return wrong_size("more");
            DROVER_CHECK(write_all(file_.get(), fresh));
            count(fresh);
        }
    }

    void count(std::string_view bytes) {
        hasher_.update(bytes);
        size_ += bytes.size();
        received_ += bytes.size();
    }

    Error lost(const char* how) const { return registry_.connection_error(Error(Code::Unavailable, how)); }

    Error wrong_size(const std::string& found) const {
        return make_error(Code::DataLoss,
                          "the content does not match its digest: expected {} bytes, found {}", blob_.size,
                          found);
    }

    Registry& registry_;
    Transfer& transfer_;
    const Blob& blob_;
    const std::string& path_;
    std::atomic<uint64_t>& received_;
    UniqueFd file_;
    crypto::Hasher hasher_ = crypto::Hasher::sha256();
    uint64_t size_ = 0;  // of the file
};

}  // namespace

Downloads::Downloads(Registry& registry, Transfer& transfer, std::vector<Item> items)
    : registry_(registry), transfer_(transfer), items_(std::move(items)) {
    for (const Item& item : items_) total_ += item.blob.size;
    transfer_.note_activity();
    while (threads_.size() < std::min(items_.size(), kParallelDownloadsMax))
        threads_.emplace_back([this] { work(); });
}

Downloads::~Downloads() {
    if (!finished()) transfer_.canceller().cancel();
    for (std::thread& thread : threads_) thread.join();
}

void Downloads::work() {
    for (size_t index = next_++; index < items_.size() && status(); index = next_++) {
        const Item& item = items_[index];
        Status done = contain("a download", [&] {
                          return BlobDownload(registry_, transfer_, item, received_).run();
                      }).context(item.label);
        const std::lock_guard lock(mutex_);
        if (done) verified_.insert(item.blob.digest);
        if (status_) status_ = std::move(done);
        changed_.notify_all();
    }
}

Status Downloads::status() const {
    const std::lock_guard lock(mutex_);
    return status_;
}

bool Downloads::wait(const std::string& digest, int64_t timeout_ns) const {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, std::chrono::nanoseconds(timeout_ns),
                      [&] { return !status_ || verified_.contains(digest); });
    return verified_.contains(digest);
}

bool Downloads::finished() const {
    const std::lock_guard lock(mutex_);
    return verified_.size() == items_.size();
}

}  // namespace drover::drivers::images
