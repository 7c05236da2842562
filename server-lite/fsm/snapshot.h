// SPDX-License-Identifier: Apache-2.0
// A state as the records of a snapshot, and back. Secondary indexes and node usage follow from the rows.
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

// Rows of each table.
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

// A record that has been parsed: most of the work with it, for which no other record is needed.
struct ParsedRecord {
    explicit ParsedRecord(std::string_view bytes);
    Status status;  // DataLoss: it cannot be read
    std::shared_ptr<cmd::SnapshotRecord> record;
    std::shared_ptr<AllocRecord> alloc;        // of an allocation, but for its job
    std::unique_ptr<model::Allocation> given;  // with its resources, if it has not ended
};

// A state of which not all records have come yet.
class StateReader {
 public:
    explicit StateReader(Parallel parallel = run_serially) : parallel_(std::move(parallel)) {}
    // DataLoss: not what can stand here; Unimplemented: of a newer version.
    Status add(ParsedRecord record);
    uint64_t index() const { return state_.index; }
    // All have come. With `changed_at` all that it has counts as changed then.
    State take(uint64_t changed_at = 0);
    // What has come so far: who is given these records can go on with those that follow.
    SnapshotWriter capture();

 private:
    template <class T>
    Status put(ParsedRecord& record);
    Status head(const google::protobuf::Message& message);
    Result<JobPtr> job_at(uint64_t place) const;
    void settle();

    Parallel parallel_;
    State state_;
    RowLists<Tables> rows_;  // on their way into the state: all at once is quicker
    std::vector<JobPtr> pool_;
    std::unordered_map<std::string, NodeUsage> usages_;  // by node
    std::map<std::string, QuotaUse> quota_uses_;         // by namespace
};

// `pool` are jobs whose places are given already; they come first.
Status write_state(const State& state, const raft::RecordSink& sink, const std::vector<JobPtr>& pool = {});

}  // namespace drover::server
