// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/archive.h"

#include <archive.h>
#include <archive_entry.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <optional>

#include "base/clock.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "model/json/json.h"

namespace drover::server {
namespace {

using google::protobuf::io::CodedInputStream;
using google::protobuf::io::CodedOutputStream;

constexpr uint32_t kBackupFormat = 1;
// Snapshots with root keys have their own format number. Older drover versions therefore reject them, instead
// of restoring the state without its keys.
constexpr uint32_t kBackupFormatWithKeys = 2;
constexpr uint64_t kSmallFileBytesMax = 1u << 20;  // limit for every file except state.bin
constexpr uint32_t kStateRecordBytesMax = 256u << 20;
constexpr size_t kArchiveBlockBytes = 128u << 10;

Error archive_failure(archive* by, std::string_view doing) {
    const char* const why = archive_error_string(by);
    return make_error(archive_errno(by) == ENOSPC ? Code::ResourceExhausted : Code::Internal, "{}: {}", doing,
                      why ? why : "unknown error");
}

// Receives libarchive's output, writes it to the file and hashes it.
struct Output {
    int fd;
    crypto::Hasher sum = crypto::Hasher::sha256();
    uint64_t bytes = 0;
    static la_ssize_t write(archive* by, void* self, const void* data, size_t size) {
        auto& out = *static_cast<Output*>(self);
        const std::string_view chunk(static_cast<const char*>(data), size);
        if (auto status = write_all(out.fd, chunk); !status) {
            archive_set_error(by, errno, "%s", status.error().message().c_str());
            return -1;
        }
        out.sum.update(chunk);
        out.bytes += size;
        return static_cast<la_ssize_t>(size);
    }
};

class ArchiveWriter {
 public:
    explicit ArchiveWriter(Output& out) {
        archive_write_add_filter_gzip(to_.get());
        archive_write_set_format_pax_restricted(to_.get());
        // Do not pad the last block, because a file truncated within the padding would pass as intact.
        archive_write_set_bytes_in_last_block(to_.get(), 1);
        archive_write_open(to_.get(), &out, nullptr, &Output::write, nullptr);
    }
    Status begin(const char* name, uint64_t size, int64_t time) {
        const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry(archive_entry_new(),
                                                                             archive_entry_free);
        archive_entry_set_pathname(entry.get(), name);
        archive_entry_set_size(entry.get(), static_cast<int64_t>(size));
        archive_entry_set_filetype(entry.get(), AE_IFREG);
        archive_entry_set_perm(entry.get(), 0600);
        archive_entry_set_mtime(entry.get(), time / kSecond, 0);
        if (archive_write_header(to_.get(), entry.get()) != ARCHIVE_OK)
            return archive_failure(to_.get(), name);
        return {};
    }
    Status add(std::string_view bytes) {
        if (archive_write_data(to_.get(), bytes.data(), bytes.size()) !=
            static_cast<la_ssize_t>(bytes.size()))
            return archive_failure(to_.get(), "write");
        return {};
    }
    Status end() {
        return archive_write_close(to_.get()) == ARCHIVE_OK ? Status()
                                                            : Status(archive_failure(to_.get(), "write"));
    }

 private:
    const std::unique_ptr<archive, int (*)(archive*)> to_{archive_write_new(), archive_write_free};
};

std::string framed(std::string_view record) {
    std::string out;
    {
        google::protobuf::io::StringOutputStream stream(&out);
        CodedOutputStream coded(&stream);
        coded.WriteVarint32(static_cast<uint32_t>(record.size()));
    }
    return out.append(record);
}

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
            return damaged(fmt::format("found the file \"{}\" where {} is expected: this is not a snapshot",
                                       visible(found ? found : ""), name));
        sum_ = crypto::Hasher::sha256();
        size_ = static_cast<uint64_t>(std::max<int64_t>(0, archive_entry_size(entry)));
        return {};
    }
    const std::string& name() const { return file_; }
    Status end() {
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
                fmt::format("{} has {} bytes, at most {} are expected", name, size_, kSmallFileBytesMax));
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

Result<cmd::BackupMeta> read_meta(ArchiveReader& in, std::string& sum) {
    DROVER_TRY(const auto text, in.read_small("meta.json"));
    sum = in.sum();
    cmd::BackupMeta meta;
    if (auto read = model::json::decode(text, meta); !read)
        return in.damaged(fmt::format("meta.json: {}", read.error().message()));
    if (meta.drover_format() == 0)
        return in.damaged(
            "it is a snapshot of Nomad or of another program (meta.json has no DroverFormat): drover reads "
            "only snapshots from `drover operator snapshot save`");
    if (meta.version() != 1 || meta.drover_format() > kBackupFormatWithKeys)
        return in.damaged(fmt::format("it has format {}.{}, this version reads 1.{}: use a newer drover",
                                      meta.version(), meta.drover_format(), kBackupFormatWithKeys));
    return meta;
}

Result<cmd::KeyBundle> read_keys_json(ArchiveReader& in, std::string& sum) {
    DROVER_TRY(const auto text, in.read_small("keys.json"));
    sum = in.sum();
    cmd::KeyBundle bundle;
    if (auto read = model::json::decode(text, bundle); !read)
        return in.damaged(fmt::format("keys.json: {}", read.error().message()));
    if (bundle.wrapped_key().empty()) return in.damaged("keys.json has no WrappedKey");
    return bundle;
}

Status read_records(ArchiveReader& in, const raft::RecordSink& sink) {
    google::protobuf::io::CopyingInputStreamAdaptor stream(&in, static_cast<int>(kArchiveBlockBytes));
    std::string record;
    for (uint64_t count = 0;; ++count) {
        const void* ahead = nullptr;
        int left = 0;
        if (stream.Next(&ahead, &left))
            stream.BackUp(left);
        else if (!in.failed())
            return {};
        CodedInputStream coded(&stream);
        uint32_t size = 0;
        if (!coded.ReadVarint32(&size) || size > kStateRecordBytesMax ||
            !coded.ReadString(&record, static_cast<int>(size)))
            return in.damaged(fmt::format("state.bin is damaged at record {}: {}", count,
                                          in.failed() ? in.why() : "the record's length is invalid"));
        if (auto status = sink(record); !status)
            return std::move(status).context(in.name() + fmt::format(": record {} of state.bin", count));
    }
}

}  // namespace

Result<ArchiveInfo> write_archive(int fd, cmd::BackupMeta meta, const SnapshotWriter& state,
                                  const cmd::KeyBundle* keys) {
    uint64_t size = 0;
    DROVER_CHECK(state([&](std::string_view record) -> Status {
        size += CodedOutputStream::VarintSize32(static_cast<uint32_t>(record.size())) + record.size();
        return {};
    }));
    meta.set_version(1);
    meta.set_drover_format(keys ? kBackupFormatWithKeys : kBackupFormat);
    meta.set_id(fmt::format("{}-{}-{}", meta.term(), meta.index(), meta.created() / kMillisecond));
    meta.set_size(size);
    Output out{fd};
    auto state_sum = crypto::Hasher::sha256();
    std::string sums;
    {
        ArchiveWriter to(out);
        const auto add_json = [&](const char* name, const google::protobuf::Message& message) -> Status {
            const auto text = model::json::encode(message) + "\n";
            sums += fmt::format("{}  {}\n", hex(crypto::sha256(text)), name);
            DROVER_CHECK(to.begin(name, text.size(), meta.created()));
            return to.add(text);
        };
        DROVER_CHECK(add_json("meta.json", meta));
        if (keys) DROVER_CHECK(add_json("keys.json", *keys));
        DROVER_CHECK(to.begin("state.bin", size, meta.created()));
        DROVER_CHECK(state([&](std::string_view record) -> Status {
            const auto bytes = framed(record);
            state_sum.update(bytes);
            return to.add(bytes);
        }));
        sums += fmt::format("{}  state.bin\n", hex(state_sum.finish()));
        DROVER_CHECK(to.begin("SHA256SUMS", sums.size(), meta.created()));
        DROVER_CHECK(to.add(sums));
        DROVER_CHECK(to.end());
    }
    return ArchiveInfo{out.bytes, out.sum.finish()};
}

Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, const raft::RecordSink& record,
                                     cmd::KeyBundle* keys) {
    ArchiveReader in(fd, file);
    std::map<std::string, std::string> sums;
    DROVER_TRY(auto meta, read_meta(in, sums["meta.json"]));
    if (meta.drover_format() == kBackupFormatWithKeys) {
        DROVER_TRY(auto bundle, read_keys_json(in, sums["keys.json"]));
        if (keys) *keys = std::move(bundle);
    }
    DROVER_CHECK(in.next("state.bin"));
    if (in.size() != meta.size())
        return in.damaged(fmt::format("state.bin has {} bytes, meta.json says {}", in.size(), meta.size()));
    DROVER_CHECK(read_records(in, record));
    sums["state.bin"] = in.sum();
    DROVER_TRY(const auto checksums, in.read_small("SHA256SUMS"));
    for (const auto& [name, sum] : sums)
        if (checksums.find(fmt::format("{}  {}\n", sum, name)) == std::string::npos)
            return in.damaged(
                fmt::format("{} is damaged: its SHA-256 is {}, which does not match SHA256SUMS", name, sum));
    DROVER_CHECK(in.end());
    return meta;
}

Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, StateReader& state,
                                     cmd::KeyBundle* keys) {
    const auto add = [&](std::string_view bytes) -> Status {
        if (auto added = state.add(ParsedRecord(bytes)); !added)
            return make_error(Code::InvalidArgument, "{}", added.error().message());
        return {};
    };
    return read_archive(fd, file, add, keys);
}

}  // namespace drover::server
