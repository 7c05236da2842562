// SPDX-License-Identifier: Apache-2.0
// See reader.h.
#include "migrate/snapshot/reader.h"

#include <istream>

#include "model/json/json.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/backup/archive_reader.h"

namespace drover::migrate {
namespace {

// Presents the archive's current file as a stream, which ends early if a record is too large.
class RecordBuffer final : public std::streambuf {
 public:
    explicit RecordBuffer(server::ArchiveReader& archive) : archive_(archive) {}
    void begin_record() { record_bytes_ = 0; }
    bool over_limit() const { return record_bytes_ > kRecordBytesMax; }
    void skip_rest() {
        while (!archive_.failed() && read_block() > 0) continue;
    }

 private:
    int read_block() { return archive_.Read(block_.data(), static_cast<int>(block_.size())); }
    int_type underflow() override {
        const int size = over_limit() ? 0 : read_block();
        if (size <= 0) return traits_type::eof();
        record_bytes_ += size;
        setg(block_.data(), block_.data(), block_.data() + size);
        return traits_type::to_int_type(block_[0]);
    }

    server::ArchiveReader& archive_;
    std::string block_ = std::string(server::kArchiveBlockBytes, '\0');
    uint64_t record_bytes_ = 0;
};

Result<cmd::BackupMeta> read_nomad_meta(server::ArchiveReader& archive) {
    DROVER_TRY(const auto text, archive.read_small("meta.json"));
    cmd::BackupMeta meta;
    DROVER_CHECK(model::json::decode(text, meta).context(archive.name() + ": meta.json"));
    if (meta.drover_format() != 0)
        return archive.damaged("this is a drover snapshot: use `drover operator snapshot restore`");
    if (meta.version() != 1)
        return archive.damaged(fmt::format(
            "the snapshot has schema version {}, expected 1: use a newer drover", meta.version()));
    if (meta.index() == 0 || meta.index() > INT64_MAX / 2)
        return archive.damaged(fmt::format("meta.json: {} is not a valid log index", meta.index()));
    return meta;
}

}  // namespace

Status read_nomad_records(std::istream& stream, const RecordVisitor& visit) {
    DROVER_TRY(const auto header, decode_msgpack(stream).context("header"));
    if (!header.is_object() || !header.empty())  // Consul's and Vault's snapshots have the same container
        return Error(Code::InvalidArgument, "the header matches no known Nomad version");
    for (uint64_t number = 1;; ++number) {
        const int type = stream.get();
        if (type == EOF) return {};
        auto record = decode_msgpack(stream);
        if (auto status = record ? visit(type, *record) : Status(record.error()); !status)
            return std::move(status).context(fmt::format("record {} (type {})", number, type));
    }
}

Result<SnapshotId> read_nomad_snapshot(int fd, const std::string& file, const RecordVisitor& visit) {
    server::ArchiveReader archive(fd, file);
    DROVER_TRY(const auto meta, read_nomad_meta(archive));
    std::map<std::string, std::string> sums = {{"meta.json", archive.sum()}};
    DROVER_CHECK(archive.next("state.bin"));
    if (archive.size() > kSnapshotBytesMax)
        return archive.damaged(
            fmt::format("state.bin has {} bytes, and the limit is {}: run `nomad system gc`", archive.size(),
                        kSnapshotBytesMax));
    RecordBuffer buffer(archive);
    std::istream stream(&buffer);
    auto status = read_nomad_records(stream, [&](int type, Record& record) {
        buffer.begin_record();
        return visit(type, record);
    });
    if (buffer.over_limit())
        return archive.damaged(fmt::format("a record has more than {} bytes", kRecordBytesMax));
    // Report damage to the file first, because it would be the cause of any invalid record.
    buffer.skip_rest();
    if (archive.failed()) return archive.damaged("state.bin is truncated or damaged: " + archive.why());
    sums["state.bin"] = archive.sum();
    DROVER_CHECK(archive.finish(sums));
    DROVER_CHECK(std::move(status).context(file + ": state.bin"));
    return SnapshotId{meta.index(), sums["state.bin"]};
}

}  // namespace drover::migrate
