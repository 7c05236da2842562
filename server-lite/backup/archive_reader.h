// SPDX-License-Identifier: Apache-2.0
// Reads the container that drover's and Nomad's snapshots share: a .tar.gz that ends with SHA256SUMS.
#pragma once
#include <archive.h>
#include <archive_entry.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <map>
#include <memory>
#include <optional>

#include "base/escape.h"
#include "base/hex.h"
#include "base/result.h"
#include "crypto/digest.h"

namespace drover::server {

inline constexpr uint64_t kSmallFileBytesMax = 1u << 20;  // limit for every file except state.bin
inline constexpr size_t kArchiveBlockBytes = 128u << 10;

// Reads the archive's files in order, and hashes each.
class ArchiveReader final : public google::protobuf::io::CopyingInputStream {
 public:
    ArchiveReader(int fd, const std::string& file) : file_(file) {
        archive_read_support_filter_gzip(from_.get());
        archive_read_support_format_tar(from_.get());
        opened_ = archive_read_open_fd(from_.get(), fd, kArchiveBlockBytes) == ARCHIVE_OK;
    }
    Error damaged(std::string_view what) const {
        return make_error(Code::InvalidArgument, "{}: {}", file_, what);
    }
    // Advances to the next file, which must have this name.
    Status next(std::string_view name) {
        archive_entry* entry = nullptr;
        const int got = opened_ ? archive_read_next_header(from_.get(), &entry) : ARCHIVE_FATAL;
        if (got == ARCHIVE_EOF)
            return damaged(fmt::format("{} is missing: the file is truncated or is not a snapshot", name));
        if (got < ARCHIVE_WARN)
            return damaged(fmt::format("expected a gzip-compressed tar archive with {}: {}", name, why()));
        const char* const found = archive_entry_pathname(entry);
        if (found == nullptr || found != name)
            return damaged(fmt::format("found the file \"{}\", expected {}: this is not a snapshot",
                                       visible(found ? found : ""), name));
        sum_ = crypto::Hasher::sha256();
        size_ = static_cast<uint64_t>(std::max<int64_t>(0, archive_entry_size(entry)));
        return {};
    }
    const std::string& name() const { return file_; }
    // Reads the rest of the archive, and verifies `sums`, the sum() of each file by name.
    Status finish(const std::map<std::string, std::string>& sums) {
        DROVER_TRY(const auto checksums, read_small("SHA256SUMS"));
        for (const auto& [name, sum] : sums)
            if (checksums.find(fmt::format("{}  {}\n", sum, name)) == std::string::npos)
                return damaged(fmt::format(
                    "{} is damaged: its SHA-256 is {}, which does not match SHA256SUMS", name, sum));
        archive_entry* entry = nullptr;
        const int got = archive_read_next_header(from_.get(), &entry);
        if (got == ARCHIVE_EOF) return {};
        return damaged(got < ARCHIVE_WARN ? "the file is truncated: " + why()
                                          : "unexpected file after SHA256SUMS");
    }
    uint64_t size() const { return size_; }
    std::string sum() { return hex(sum_->finish()); }

    Result<std::string> read_small(std::string_view name) {
        DROVER_CHECK(next(name));
        if (size_ > kSmallFileBytesMax)
            return damaged(
                fmt::format("{} has {} bytes, expected at most {}", name, size_, kSmallFileBytesMax));
        std::string out(size_, '\0');
        if (Read(out.data(), static_cast<int>(size_)) != static_cast<int>(size_))
            return damaged(fmt::format("{} is truncated: {}", name, why()));
        return out;
    }

    int Read(void* to, int size) override {
        int done = 0;
        while (done < size) {
            const auto got = archive_read_data(from_.get(), static_cast<char*>(to) + done,
                                               static_cast<size_t>(size - done));
            if (got < 0) return failed_ = true, -1;
            if (got == 0) break;
            done += static_cast<int>(got);
        }
        sum_->update({static_cast<const char*>(to), static_cast<size_t>(done)});
        return done;
    }
    bool failed() const { return failed_; }
    std::string why() const {
        const char* const text = archive_error_string(from_.get());
        return text ? text : "unexpected end of file";
    }

 private:
    const std::string file_;
    const std::unique_ptr<archive, int (*)(archive*)> from_{archive_read_new(), archive_read_free};
    bool opened_ = false, failed_ = false;
    uint64_t size_ = 0;
    std::optional<crypto::Hasher> sum_;
};

}  // namespace drover::server
