// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/snapshot.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/gzip_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <cstring>

namespace drover::server::etcd {
namespace {

namespace io = google::protobuf::io;

constexpr uint32_t kSnapshotRecordMax = 1u << 30;

class PieceWriter final : public io::CopyingOutputStream {
 public:
    PieceWriter(Client& client, const Keys& keys, const rpc::Compare& guard, etcdlog::Snapshot& snapshot)
        : client_(client), keys_(keys), guard_(guard), snapshot_(snapshot) {}

    bool Write(const void* bytes, int size) override {
        piece_.append(static_cast<const char*>(bytes), static_cast<size_t>(size));
        return piece_.size() < kValueBytesMax || flush();
    }
    bool flush() {
        if (status && !piece_.empty()) status = put_piece();
        piece_.clear();
        return static_cast<bool>(status);
    }
    Status status;

 private:
    Status put_piece() {
        rpc::TxnRequest txn;
        *txn.add_compare() = guard_;
        put(txn, keys_.piece(snapshot_.folder(), snapshot_.pieces()), std::move(piece_));
        DROVER_TRY(const auto done, client_.call(txn));
        if (!done.succeeded())
            return Error(Code::Cancelled, "another server is the leader, or has bootstrapped the cluster");
        snapshot_.set_pieces(snapshot_.pieces() + 1);
        return {};
    }

    Client& client_;
    const Keys& keys_;
    const rpc::Compare& guard_;
    etcdlog::Snapshot& snapshot_;
    std::string piece_;
};

class PieceReader final : public io::CopyingInputStream {
 public:
    PieceReader(Client& client, const Keys& keys, const etcdlog::Snapshot& snapshot, int64_t revision)
        : client_(client), keys_(keys), snapshot_(snapshot), revision_(revision) {}

    int Read(void* to, int size) override {
        if (at_ == piece_.size()) {
            if (next_ == snapshot_.pieces()) return 0;
            status = fetch();
            if (!status) return -1;
        }
        const size_t count = std::min(static_cast<size_t>(size), piece_.size() - at_);
        std::memcpy(to, piece_.data() + at_, count);
        at_ += count;
        return static_cast<int>(count);
    }
    Status status;

 private:
    Status fetch() {
        rpc::RangeRequest range;
        range.set_key(keys_.piece(snapshot_.folder(), next_));
        range.set_revision(revision_);
        DROVER_TRY(auto found, client_.call(range));
        if (found.kvs_size() != 1 || found.kvs(0).value().empty())
            return make_error(Code::DataLoss, "a snapshot in etcd is missing chunk {}", range.key());
        piece_ = std::move(*found.mutable_kvs(0)->mutable_value());
        at_ = 0;
        ++next_;
        return {};
    }

    Client& client_;
    const Keys& keys_;
    const etcdlog::Snapshot& snapshot_;
    const int64_t revision_;
    std::string piece_;
    size_t at_ = 0;
    uint64_t next_ = 0;
};

}  // namespace

Status write_pieces(Client& client, const Keys& keys, const rpc::Compare& guard, etcdlog::Snapshot& snapshot,
                    const std::function<Status(const raft::RecordSink&)>& writer) {
    PieceWriter pieces(client, keys, guard, snapshot);
    {
        io::CopyingOutputStreamAdaptor copied(&pieces);
        io::GzipOutputStream::Options fast;
        fast.compression_level = 1;
        io::GzipOutputStream packed(&copied, fast);
        DROVER_CHECK(writer([&](std::string_view record) -> Status {
            io::CodedOutputStream out(&packed);
            out.WriteVarint32(static_cast<uint32_t>(record.size()));
            out.WriteRaw(record.data(), static_cast<int>(record.size()));
            snapshot.set_records(snapshot.records() + 1);
            return pieces.status;
        }));
        packed.Close();
        copied.Flush();
    }
    pieces.flush();
    return pieces.status;
}

Status read_pieces(Client& client, const Keys& keys, const etcdlog::Snapshot& snapshot, int64_t revision,
                   raft::StateMachine& machine) {
    PieceReader pieces(client, keys, snapshot, revision);
    io::CopyingInputStreamAdaptor copied(&pieces);
    io::GzipInputStream packed(&copied, io::GzipInputStream::GZIP);
    uint64_t read = 0;
    return machine.restore([&]() -> Result<std::optional<std::string>> {
        bool whole = false;
        std::optional<std::string> record;
        if (read++ < snapshot.records()) {
            io::CodedInputStream in(&packed);
            in.SetTotalBytesLimit(INT_MAX);
            uint32_t size = 0;
            whole = in.ReadVarint32(&size) && size <= kSnapshotRecordMax &&
                    in.ReadString(&record.emplace(), static_cast<int>(size));
        } else {
            const void* bytes = nullptr;
            int count = 0, more = 0;
            while (packed.Next(&bytes, &count)) more |= count;  // reading to the end verifies the checksum
            constexpr int kStreamEnd = 1;                       // Z_STREAM_END
            whole = more == 0 && packed.ZlibErrorCode() == kStreamEnd;
        }
        if (whole) return record;
        DROVER_CHECK(pieces.status);
        return make_error(Code::DataLoss, "the snapshot in etcd below {} is damaged",
                          keys.folder(snapshot.folder()));
    });
}

}  // namespace drover::server::etcd
