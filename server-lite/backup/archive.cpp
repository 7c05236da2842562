// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/archive.h"

#include <archive.h>
#include <archive_entry.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "model/json/json.h"
#include "server-lite/backup/archive_reader.h"

namespace drover::server {
namespace {

using google::protobuf::io::CodedInputStream;
using google::protobuf::io::CodedOutputStream;

constexpr uint32_t kBackupFormat = 1;
// Snapshots with root keys have their own format number. Older drover versions therefore reject them, instead
// of restoring the state without its keys.
constexpr uint32_t kBackupFormatWithKeys = 2;
constexpr uint32_t kStateRecordBytesMax = 256u << 20;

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

Result<cmd::BackupMeta> read_meta(ArchiveReader& in, std::string& sum) {
    DROVER_TRY(const auto text, in.read_small("meta.json"));
    sum = in.sum();
    cmd::BackupMeta meta;
    if (auto read = model::json::decode(text, meta); !read)
        return in.damaged(fmt::format("meta.json: {}", read.error().message()));
    if (meta.drover_format() == 0)
        return in.damaged(
            "it is a snapshot of Nomad or of another program (meta.json has no DroverFormat): import "
            "Nomad's snapshots with `drover migrate state`");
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
    DROVER_CHECK(in.finish(sums));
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
