// SPDX-License-Identifier: Apache-2.0
// Converts the state to snapshot records and back. Secondary indexes and node usage are rebuilt from the
// rows.
#pragma once
#include <map>
#include <vector>

#include "server-lite/log/consensus.h"
#include "server-lite/runtime/parallel.h"
#include "server-lite/state/state.h"

namespace drover::cmd {
class SnapshotRecord;
}

namespace drover::server {

// One list of rows per table.
template <class Tables>
struct RowLists;
template <class... T>
struct RowLists<std::tuple<T...>> {
    std::tuple<std::vector<RowPtr<T>>...> lists;
    template <class One>
    auto& of() {
        return std::get<static_cast<size_t>(One::kId)>(lists);
    }
};

using SnapshotWriter = std::function<Status(const raft::RecordSink&)>;

// A parsed snapshot record. Parsing is most of the work and needs no other record, so it can run in parallel.
struct ParsedRecord {
    explicit ParsedRecord(std::string_view bytes);
    Status status;  // DataLoss if the record is malformed
    std::shared_ptr<cmd::SnapshotRecord> record;
    // Set if the record is an allocation. StateReader fills in the allocation's job later.
    std::shared_ptr<AllocRecord> alloc;
    // `alloc`, parsed with its resources to compute node and quota usage. Null if the allocation has ended.
    std::unique_ptr<model::Allocation> with_resources;
};

// Builds a state from snapshot records, one at a time.
class StateReader {
 public:
    explicit StateReader(Parallel parallel = run_serially) : parallel_(std::move(parallel)) {}
    // Fails with DataLoss for an invalid record, and with Unimplemented for one from a newer version.
    Status add(ParsedRecord record);
    uint64_t index() const { return state_.index; }
    // Returns the finished state. A nonzero `changed_at` marks all tables and live allocations as modified at
    // that index.
    State take(uint64_t changed_at = 0);
    // Returns a writer for the state read so far. A new StateReader that loads its output can continue with
    // the remaining records.
    SnapshotWriter capture();

 private:
    template <class T>
    Status put(ParsedRecord& record);
    Status head(const google::protobuf::Message& message);
    Result<JobPtr> job_at(uint64_t position) const;
    void flush_rows();

    Parallel parallel_;
    State state_;
    RowLists<Tables> rows_;  // buffered, because bulk insertion is faster
    std::vector<JobPtr> pool_;
    std::unordered_map<std::string, NodeUsage> usages_;  // by node
    std::map<std::string, QuotaUse> quota_uses_;         // by namespace
    std::map<std::string, QuotaUse> stopping_uses_;      // as State::stopping_use
};

// Writes the state as snapshot records. Rows refer to jobs by their position in the snapshot. The jobs in
// `pool` are written first, so that they keep their positions.
Status write_state(const State& state, const raft::RecordSink& sink, const std::vector<JobPtr>& pool = {});

}  // namespace drover::server
