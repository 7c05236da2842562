// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/downloads.h"

#include "base/contain.h"
#include "base/files.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "drivers/images/limits.h"
#include "http/gzip_decoder.h"

namespace drover::drivers::images {
namespace {

// The part of a blob that a response contains.
struct BlobRange {
    std::optional<uint64_t> start, blob_size;
};

BlobRange range_of(const http::Exchange& reply) {
    if (reply.status() == 200) return {0, parse_uint(reply.header("content-length"))};
    std::string_view text = reply.header("content-range");  // "bytes 10-99/100"
    text.remove_prefix(text.find(' ') + 1);
    return {parse_uint(text.substr(0, text.find('-'))), parse_uint(text.substr(text.rfind('/') + 1))};
}

// The download of one blob. The digest identifies the content, so any source can continue it, and its size in
// the manifest is only a hint.
class BlobDownload {
 public:
    BlobDownload(const Registries& sources, Transfer& transfer, const Downloads::Item& item,
                 std::atomic<uint64_t>& received, uint64_t received_max)
        : sources_(sources),
          transfer_(transfer),
          item_(item),
          received_(received),
          received_max_(received_max) {}

    Status run() {
        DROVER_CHECK(read_existing());
        if (size_ != expected_ || (size_ == 0 && item_.blob.digest != sha256_hex("")))
            DROVER_CHECK(fetch_rest());
        Status status = verify_digest(hex(hasher_.finish()), item_.blob.digest);
        // Storage may label a gzip layer as encoded, so the label counts only once the digest does not match.
        if (!status && labelled_gzip_ && !decode_) {
            DROVER_CHECK(start_over_decoding());
            return run();
        }
        if (status) return {};
        ::unlink(item_.path.c_str());
        return std::move(status).error().with_retry(Retry::Yes);
    }

 private:
    static constexpr size_t kChunkBytes = 256u << 10;

    Status read_existing() {
        for (std::string buffer(kChunkBytes, '\0'); !transfer_.canceller().cancelled();) {
            const ssize_t size = ::read(item_.file.get(), buffer.data(), buffer.size());
            if (size < 0) return Error::from_errno("read " + item_.path);
            if (size == 0) return {};
            count({buffer.data(), static_cast<size_t>(size)});
            transfer_.note_activity();
        }
        return Error(Code::Cancelled, "cancelled");
    }

    Status start_over_decoding() {
        if (::ftruncate(item_.file.get(), 0) != 0 || ::lseek(item_.file.get(), 0, SEEK_SET) != 0)
            return Error::from_errno("truncate " + item_.path);
        received_ -= std::exchange(size_, 0);
        hasher_ = crypto::Hasher::sha256();
        decode_ = true;
        use_range_ = false;  // a range would refer to the encoded bytes
        return {};
    }

    Status fetch_rest() {
        http::Retrier retrier = transfer_.retrier({.attempts_max = kBlobAttemptsMax});
        for (int failures = 0;;) {
            const uint64_t before = size_;
            http::Headers failure;
            Status status = ask_sources(failures, failure);
            if (status) return {};
            if (status.error().code() == Code::NotFound && item_.blob.external)
                return make_error(Code::Unimplemented,
                                  "layers stored outside the registry are not supported");
            failures = size_ > before ? 0 : failures + 1;
            if (failures == 0) retrier.reset();
            DROVER_CHECK(retrier.wait(std::move(status).error(), failure));
        }
    }

    // Asks the sources in order until one delivers. One that is unavailable first gets a few attempts,
    // because a node with a mirror often cannot reach the others.
    Status ask_sources(int failures, http::Headers& failure) {
        const uint64_t before = size_;
        Status combined;
        for (const auto& source : sources_) {
            http::Headers headers;
            Status status = request_once(*source, headers);
            if (write_error_) return *write_error_;
            if (status || (size_ > before && size_ == expected_)) return {};
            const Error& error = status.error();
            const bool brief = error.code() == Code::Unavailable && failures < kSourceRetriesMax &&
                               http::retry_after(headers, unix_now()).value_or(0) <= kRefreshRetryAfterMaxNs;
            if (combined) failure = std::move(headers);
            combined =
                combined ? error
                         : Error(combined.error().code(), combined.error().message() + "; " + error.message(),
                                 error.retry() == Retry::Yes ? Retry::Yes : combined.error().retry());
            if (size_ > before || brief) break;
        }
        return combined;
    }

    Status request_once(Registry& source, http::Headers& failure) {
        const auto lost = [&](const char* how) {
            return source.connection_error(Error(Code::Unavailable, how));
        };
        DROVER_CHECK(source.connect(failure));
        DROVER_TRY(const auto reply, source.get_blob(item_.blob.digest, use_range_ ? size_ : 0, failure));
        auto [start, blob_size] = range_of(*reply);
        const bool encoded = http::is_gzip_encoded(reply->headers());
        labelled_gzip_ = labelled_gzip_ || encoded;
        const auto decoder = decode_ && encoded ? std::make_unique<http::GzipDecoder>() : nullptr;
        if (decoder) blob_size.reset();
        if (!start || *start > size_) {
            use_range_ = false;
            return lost("the response does not have the requested byte range");
        }
        expected_ = blob_size.value_or(item_.blob.size);
        const uint64_t before = size_;
        uint64_t position = *start;
        const auto store = [&](std::string_view bytes) {
            const uint64_t known = std::min<uint64_t>(size_ - position, bytes.size());
            position += bytes.size();
            return append(bytes.substr(known));
        };
        for (int64_t deadline = transfer_.first_byte_deadline();; deadline = transfer_.read_deadline()) {
            const auto piece = reply->read(deadline);
            if (!piece) return source.connection_error(piece.error());
            if (piece->empty()) break;
            transfer_.note_activity();
            DROVER_CHECK(decoder ? decoder->write(*piece, store) : store(*piece));
        }
        // Without a length, a second response that ends at the same place shows that the blob is that short.
        if (size_ >= expected_ || (!blob_size && position == before)) return {};
        return lost("the response ended early");
    }

    Status append(std::string_view bytes) {
        if (received_ + bytes.size() > received_max_)
            write_error_ =
                make_error(Code::ResourceExhausted, "the download exceeds {} bytes", received_max_);
        else if (Status written = write_all(item_.file.get(), bytes); !written)
            write_error_ = std::move(written).error();
        if (write_error_) return *write_error_;
        count(bytes);
        return {};
    }

    void count(std::string_view bytes) {
        hasher_.update(bytes);
        size_ += bytes.size();
        received_ += bytes.size();
    }

    const Registries& sources_;
    Transfer& transfer_;
    const Downloads::Item& item_;
    std::atomic<uint64_t>& received_;
    const uint64_t received_max_;
    uint64_t expected_ = item_.blob.size;
    bool use_range_ = true;
    bool labelled_gzip_ = false;  // a response had that Content-Encoding
    bool decode_ = false;
    std::optional<Error> write_error_;  // no other source can help with it
    crypto::Hasher hasher_ = crypto::Hasher::sha256();
    uint64_t size_ = 0;  // of the file
};

}  // namespace

Downloads::Downloads(const Registries& sources, Transfer& transfer, std::vector<Item> items,
                     uint64_t bytes_max)
    : sources_(sources), transfer_(transfer), items_(std::move(items)), bytes_max_(bytes_max) {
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
        Item& item = items_[index];
        Status done = contain("a download", [&] {
                          return BlobDownload(sources_, transfer_, item, received_, bytes_max_).run();
                      }).context(item.label);
        const std::lock_guard lock(mutex_);
        if (done) verified_.insert(item.blob.digest);
        if (status_) status_ = std::move(done);
        item.file.reset();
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
