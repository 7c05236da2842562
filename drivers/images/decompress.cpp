// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/decompress.h"

#include <archive.h>
#include <isa-l/igzip_lib.h>
#include <sys/file.h>
#include <unistd.h>

#include <memory>
#include <thread>
#include <vector>

#include "drivers/images/layer.h"

namespace drover::drivers::images {
namespace {

constexpr size_t kDecompressChunkBytes = 256u << 10;
constexpr size_t kGzipHeaderBytesMax = 96u << 10;
constexpr std::string_view kGzipMagic = "\x1f\x8b\x08";

// Buffered input from a file that may still be downloading.
class GrowingFile {
 public:
    explicit GrowingFile(int fd) : fd_(fd) {}

    // Returns the unconsumed input, which is shorter than `wanted` only at the end of the file.
    Result<std::string_view> peek(size_t wanted) {
        if (end_ - begin_ < wanted) {
            std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
            end_ -= std::exchange(begin_, 0);
        }
        while (end_ - begin_ < wanted) {
            const ssize_t size = ::read(fd_, buffer_.data() + end_, buffer_.size() - end_);
            if (size < 0) return Error::from_errno("read");
            end_ += static_cast<size_t>(size);
            if (size > 0) continue;
            if (complete_) break;
            complete_ = !is_being_written();
            if (!complete_) std::this_thread::sleep_for(std::chrono::milliseconds(5));
        }
        return std::string_view(buffer_.data() + begin_, end_ - begin_);
    }

    void consume(size_t bytes) { begin_ += bytes; }

 private:
    bool is_being_written() const {
        if (::flock(fd_, LOCK_SH | LOCK_NB) != 0) return errno == EWOULDBLOCK;
        ::flock(fd_, LOCK_UN);
        return false;
    }

    const int fd_;
    bool complete_ = false;
    std::vector<char> buffer_ = std::vector<char>(kDecompressChunkBytes);
    size_t begin_ = 0, end_ = 0;
};

// Uses ISA-L, which is faster than zlib.
Status inflate_members(GrowingFile& input, const ByteSink& sink) {
    const auto state = std::make_unique<inflate_state>();
    std::vector<char> output(kDecompressChunkBytes);
    for (;;) {
        // ISA-L 2.30 misreads a header that is split between two calls.
        DROVER_TRY(const std::string_view header, input.peek(kGzipHeaderBytesMax));
        if (!header.starts_with(kGzipMagic)) return {};
        isal_inflate_init(state.get());
        state->crc_flag = ISAL_GZIP;
        while (state->block_state != ISAL_BLOCK_FINISH) {
            DROVER_TRY(const std::string_view bytes, input.peek(1));
            state->next_in = reinterpret_cast<uint8_t*>(const_cast<char*>(bytes.data()));
            state->avail_in = static_cast<uint32_t>(bytes.size());
            state->next_out = reinterpret_cast<uint8_t*>(output.data());
            state->avail_out = static_cast<uint32_t>(output.size());
            if (isal_inflate(state.get()) != ISAL_DECOMP_OK)
                return Error(Code::DataLoss, "decompress: the gzip data is damaged");
            input.consume(bytes.size() - state->avail_in);
            const size_t produced = output.size() - state->avail_out;
            if (bytes.empty() && produced == 0 && state->block_state != ISAL_BLOCK_FINISH)
                return Error(Code::DataLoss, "decompress: the gzip data is truncated");
            DROVER_CHECK(sink({output.data(), produced}));
        }
    }
}

la_ssize_t read_for_libarchive(archive* reader, void* file, const void** block) {
    auto& input = *static_cast<GrowingFile*>(file);
    const auto bytes = input.peek(1);
    if (!bytes) {
        archive_set_error(reader, bytes.error().system_errno(), "read");
        return -1;
    }
    input.consume(bytes->size());
    *block = bytes->data();
    return static_cast<la_ssize_t>(bytes->size());
}

Status decompress_with_libarchive(GrowingFile& input, const ByteSink& sink) {
    const std::unique_ptr<archive, int (*)(archive*)> in(archive_read_new(), archive_read_free);
    for (const auto enable :
         {archive_read_support_filter_zstd, archive_read_support_filter_xz, archive_read_support_filter_bzip2,
          archive_read_support_format_raw, archive_read_support_format_empty})
        enable(in.get());
    archive_entry* entry = nullptr;
    int got = archive_read_open(in.get(), &input, nullptr, read_for_libarchive, nullptr);
    if (got == ARCHIVE_OK) got = archive_read_next_header(in.get(), &entry);
    const void* block = nullptr;
    size_t size = 0;
    int64_t offset = 0;
    while (got == ARCHIVE_OK &&
           (got = archive_read_data_block(in.get(), &block, &size, &offset)) == ARCHIVE_OK)
        DROVER_CHECK(sink({static_cast<const char*>(block), size}));
    if (got != ARCHIVE_EOF) return archive_error(in.get()).context("decompress");
    return {};
}

}  // namespace

Status decompress_file(int fd, const ByteSink& sink) {
    GrowingFile input(fd);
    DROVER_TRY(const std::string_view magic, input.peek(8));
    if (magic.starts_with(kGzipMagic)) return inflate_members(input, sink);
    for (const auto& [start, name] : {std::pair("\x04\x22\x4d\x18", "lz4"), std::pair("LZIP\x01", "lzip")})
        if (magic.starts_with(start))
            return make_error(Code::Unimplemented, "found {} compression, expected gzip, zstd, xz or bzip2",
                              name);
    return decompress_with_libarchive(input, sink);
}

}  // namespace drover::drivers::images
