// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/snapshot_file.h"

#include <fcntl.h>
#include <unistd.h>
#include <zlib.h>

#include "base/fd.h"
#include "base/files.h"

namespace drover::server::raft {
namespace {

constexpr std::string_view kMagic = "DROVERS1";
constexpr uint32_t kTailMark = 0xffffffff;
constexpr uint32_t kRecordBytesMax = 256u << 20;
constexpr size_t kSentAtOnce = 8u << 20;

template <class T>
void put(std::string& out, T value) {
    for (size_t i = 0; i < sizeof(T); ++i) out.push_back(static_cast<char>((value >> (8 * i)) & 0xff));
}

template <class T>
T get(std::string_view bytes) {
    T value = 0;
    for (size_t i = 0; i < sizeof(T); ++i) value |= static_cast<T>(static_cast<uint8_t>(bytes[i])) << (8 * i);
    return value;
}

}  // namespace

uint32_t crc32(std::string_view bytes, uint32_t seed) {
    return static_cast<uint32_t>(::crc32_z(seed, reinterpret_cast<const Bytef*>(bytes.data()), bytes.size()));
}

Status write_snapshot_file(const std::string& path, uint64_t index, uint64_t term,
                           const std::function<Status(const RecordSink&)>& writer) {
    const std::string temporary = path + ".tmp";
    UniqueFd fd(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (!fd) return Error::from_errno(fmt::format("open {}", temporary));
    uint32_t crc = 0;
    uint64_t records = 0;
    std::string buffer(kMagic);
    put<uint64_t>(buffer, index);
    put<uint64_t>(buffer, term);
    size_t unsent = 0;
    auto flush = [&]() -> Status {
        crc = crc32(buffer, crc);
        auto written = write_all(fd.get(), buffer);
        // Goes to the disk bit by bit: a gigabyte at the end would keep the log's own writes waiting.
        if (unsent += buffer.size(); written && unsent >= kSentAtOnce) {
            unsent = 0;
            if (::sync_file_range(fd.get(), 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) != 0 &&
                (errno == EIO || errno == ENOSPC))  // which fsync() would not tell again
                written = Error::from_errno("flush to disk");
        }
        buffer.clear();
        return std::move(written).context(fmt::format("write {}", temporary));
    };
    auto status = writer([&](std::string_view record) -> Status {
        DROVER_ASSERT(record.size() < kRecordBytesMax);
        put<uint32_t>(buffer, static_cast<uint32_t>(record.size()));
        buffer.append(record);
        ++records;
        return buffer.size() < (64u << 10) ? Status() : flush();
    });
    if (status) status = flush();
    if (status) {
        std::string tail;
        put<uint32_t>(tail, kTailMark);
        put<uint64_t>(tail, records);
        put<uint32_t>(tail, crc);
        status = write_all(fd.get(), tail).context(fmt::format("write {}", temporary));
    }
    if (status && ::fsync(fd.get()) != 0) status = Error::from_errno(fmt::format("sync {}", temporary));
    if (status && ::rename(temporary.c_str(), path.c_str()) != 0)
        status = Error::from_errno(fmt::format("rename {}", temporary));
    if (!status) {
        ::unlink(temporary.c_str());
        return status;
    }
    return fsync_dir(path.substr(0, path.rfind('/')));
}

Result<SnapshotInfo> read_snapshot_head(const std::string& path) {
    const UniqueFd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd) return Error::from_errno(fmt::format("open {}", path));
    std::string head(24, '\0');
    if (::pread(fd.get(), head.data(), head.size(), 0) != static_cast<ssize_t>(head.size()) ||
        !head.starts_with(kMagic))
        return make_error(Code::DataLoss, "snapshot {} is damaged: not a drover snapshot (the file is kept)",
                          path);
    return SnapshotInfo{get<uint64_t>(head.substr(8)), get<uint64_t>(head.substr(16))};
}

// In pieces, twice: a snapshot may be larger than the memory that is free.
Result<SnapshotInfo> read_snapshot_file(const std::string& path,
                                        const std::function<Status(const RecordSource&)>& restore) {
    const std::unique_ptr<FILE, int (*)(FILE*)> file(::fopen(path.c_str(), "re"), ::fclose);
    if (!file || ::fseeko(file.get(), 0, SEEK_END) != 0)
        return Error::from_errno(fmt::format("open {}", path));
    const auto size = static_cast<uint64_t>(::ftello(file.get()));
    auto damaged = [&](std::string_view what) {
        return make_error(Code::DataLoss, "snapshot {} is damaged: {} (the file is kept)", path, what);
    };
    auto read = [&](uint64_t length) -> Result<std::string> {
        std::string bytes(length, '\0');
        if (::fread(bytes.data(), 1, length, file.get()) == length) return bytes;
        if (::ferror(file.get())) return Error::from_errno(fmt::format("read {}", path));
        return damaged("it is truncated");
    };
    auto read_at = [&](uint64_t at, uint64_t length) -> Result<std::string> {
        if (::fseeko(file.get(), static_cast<off_t>(at), SEEK_SET) != 0)
            return Error::from_errno(fmt::format("read {}", path));
        return read(length);
    };
    constexpr uint64_t kHead = 8 + 8 + 8, kTail = 4 + 8 + 4, kPiece = 1u << 20;
    if (size < kHead + kTail) return damaged("not a drover snapshot");
    const uint64_t end = size - kTail;
    DROVER_TRY(const auto tail, read_at(end, kTail));
    DROVER_TRY(const auto head, read_at(0, kHead));
    if (!head.starts_with(kMagic)) return damaged("not a drover snapshot");
    if (get<uint32_t>(tail) != kTailMark) return damaged("its end is missing");
    uint32_t crc = crc32(head);
    for (uint64_t at = kHead; at < end; at += kPiece) {
        DROVER_TRY(const auto piece, read(std::min(kPiece, end - at)));
        crc = crc32(piece, crc);
    }
    if (crc != get<uint32_t>(tail.substr(12))) return damaged("the checksum does not match");
    const uint64_t expected = get<uint64_t>(tail.substr(4));
    uint64_t at = kHead, seen = 0;
    DROVER_CHECK(read_at(0, kHead));
    DROVER_CHECK(restore([&]() -> Result<std::optional<std::string>> {
        if (at == end) {
            if (seen != expected) return damaged(fmt::format("{} records, expected {}", seen, expected));
            return std::optional<std::string>();
        }
        if (end - at < 4) return damaged("a record is truncated");
        DROVER_TRY(const auto prefix, read(4));
        const uint64_t length = get<uint32_t>(prefix);
        if (length >= kRecordBytesMax || length > end - at - 4) return damaged("a record is truncated");
        at += 4 + length;
        ++seen;
        DROVER_TRY(auto record, read(length));
        return std::optional(std::move(record));
    }));
    return SnapshotInfo{get<uint64_t>(head.substr(8)), get<uint64_t>(head.substr(16))};
}

}  // namespace drover::server::raft
