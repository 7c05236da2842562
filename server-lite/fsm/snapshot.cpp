// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/snapshot.h"

#include "proto/raft/snapshot.pb.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/serving/service_replicas.h"
#include "server-lite/state/accounting.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/request_mix.h"

namespace drover::server {
namespace {

using cmd::SnapshotRecord;

google::protobuf::Message& message_of(SnapshotRecord& record, int number) {
    const auto* field = SnapshotRecord::descriptor()->FindFieldByNumber(number);
    return *record.GetReflection()->MutableMessage(&record, field);
}

// Writes table rows as snapshot records. Each job is written only once, to a numbered list (the pool), and
// rows refer to it by position.
class Writer {
 public:
    explicit Writer(const raft::RecordSink& sink) : sink_(sink) {}

    Status write_pool(const std::vector<JobPtr>& pool) {
        for (const auto& job : pool) {
            SnapshotRecord record;
            *record.mutable_pool_job() = *job;
            DROVER_CHECK(sink_(record.SerializeAsString()));
            positions_.emplace(job.get(), next_position_++);
        }
        return {};
    }

    template <class T>
    Status write(const Rows<T>& rows) {
        Status status;
        rows.each([&](std::string_view, const RowPtr<T>& row) {
            SnapshotRecord record;
            status = fill<T>(record, row);
            if (status) status = sink_(record.SerializeAsString());
            return static_cast<bool>(status);
        });
        return status;
    }

 private:
    template <class T>
    Status fill(SnapshotRecord& record, const RowPtr<T>& row) {
        auto& message = message_of(record, T::kRecord);
        if constexpr (std::is_same_v<typename T::Row, model::Job>) {
            DROVER_TRY(auto position, position_of(row));
            static_cast<cmd::JobAt&>(message).set_pool(position);
        } else if constexpr (std::is_same_v<T, Submissions>) {
            auto& of = static_cast<cmd::SubmissionOf&>(message);
            of.set_namespace_(row->namespace_());
            of.set_job_id(row->job_id());
            of.set_version(row->version());
            *of.mutable_submission() = *row;
        } else if constexpr (std::is_same_v<T, Allocs>) {
            DROVER_TRY(auto position, position_of(row->job));
            auto& of = static_cast<cmd::AllocOf&>(message);
            of.set_alloc(row->alloc.bytes());
            of.set_pool(position);
            of.set_handed_over(row->handed_over);
            of.set_milligpus(row->rate.milligpus);
            of.set_millicores(row->rate.millicores);
        } else {
            static_cast<typename T::Row&>(message) = *row;
        }
        return {};
    }

    Result<uint64_t> position_of(const JobPtr& job) {
        if (!positions_.contains(job.get())) DROVER_CHECK(write_pool({job}));
        return positions_.at(job.get());
    }

    const raft::RecordSink& sink_;
    std::unordered_map<const model::Job*, uint64_t> positions_;
    uint64_t next_position_ = 0;
};

}  // namespace

ParsedRecord::ParsedRecord(std::string_view bytes) : record(std::make_shared<SnapshotRecord>()) {
    if (!record->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        status = make_error(Code::DataLoss, "snapshot has a record that cannot be read");
    } else if (record->has_alloc()) {
        auto& of = *record->mutable_alloc();
        alloc = std::make_shared<AllocRecord>(std::move(*of.mutable_alloc()), nullptr, of.handed_over());
        alloc->rate = {of.milligpus(), of.millicores()};
        if (!alloc->brief.readable)
            status = make_error(Code::DataLoss, "an allocation cannot be read");
        else if (!alloc->brief.over)  // a failed gang member may hold resources too
            with_resources =
                std::make_unique<model::Allocation>(alloc->alloc.without(kAllocMetrics | kAllocTasks));
    }
}

Status StateReader::add(ParsedRecord parsed) {
    DROVER_CHECK(std::move(parsed.status));
    auto& record = *parsed.record;
    switch (record.kind_case()) {
        case SnapshotRecord::kHead:
            return head(record.head());
        case SnapshotRecord::kPoolJob:
            pool_.push_back(std::make_shared<const model::Job>(std::move(*record.mutable_pool_job())));
            return {};
        default:
            break;
    }
    std::optional<Status> status;
    each_table([&]<class T>(T) {
        if (record.kind_case() == T::kRecord) status = put<T>(parsed);
    });
    if (status) return std::move(*status);
    return make_error(Code::Unimplemented,
                      "snapshot has a record that this version does not support: use a newer drover");
}

void StateReader::flush_rows() {
    each_table([&]<class T>(T) { state_.of<T>().put_all(std::exchange(rows_.of<T>(), {}), parallel_); });
}

State StateReader::take(uint64_t changed_at) {
    flush_rows();
    state_.summaries.each([&](std::string_view, const SummaryPtr& one) { index_dependencies(state_, *one); });
    if (changed_at > 0) {
        state_.table_index.fill(changed_at);
        std::vector<AllocPtr> live;
        state_.allocs.each([&](std::string_view, const AllocPtr& record) {
            if (!record->brief.client_terminal) live.push_back(record);
        });
        // Raising the modify indexes makes clients refetch these allocations and report their status.
        for (const auto& record : live) {
            auto alloc = record->alloc.whole();
            alloc.set_modify_index(changed_at);
            alloc.set_alloc_modify_index(changed_at);
            const auto raised =
                std::make_shared<AllocRecord>(packed_alloc(alloc), record->job, record->handed_over);
            raised->rate = record->rate;
            state_.allocs.put(raised);
        }
    }
    for (auto& [node_id, usage] : usages_) {
        // A snapshot does not record when a node's allocations were removed, so assume that they changed
        // at the table's latest index.
        usage.placed_index = state_.table(TableId::Allocs);
        state_.usage.set(node_id, std::make_shared<const NodeUsage>(std::move(usage)));
    }
    for (auto& [ns, use] : quota_uses_)
        state_.quota_use.set(ns, std::make_shared<const QuotaUse>(std::move(use)));
    for (auto& [key, use] : stopping_uses_)
        state_.stopping_use.set(key, std::make_shared<const QuotaUse>(std::move(use)));
    each_table([&]<class T>(T) {
        if constexpr (kIsPaidFor<T>)
            state_.of<T>().each([&](std::string_view, const RowPtr<T>& row) {
                count_stored_bytes<T>(state_.stored_bytes, row.get(), 1);
            });
    });
    return std::move(state_);
}

SnapshotWriter StateReader::capture() {
    flush_rows();
    return [state = state_, pool = pool_](const raft::RecordSink& sink) {
        return write_state(state, sink, pool);
    };
}

Status StateReader::head(const google::protobuf::Message& message) {
    const auto& head = static_cast<const cmd::SnapshotHead&>(message);
    if (head.format() == 0) return make_error(Code::DataLoss, "the snapshot's header has no format");
    DROVER_CHECK(state::check_supported(head.format()));
    if (head.has_features()) state_.features = std::make_shared<const cmd::FeatureLevel>(head.features());
    state_.index = head.index();
    state_.ahead = head.ahead();
    state_.restored = head.restored();
    if (head.has_last_restore())
        state_.last_restore = std::make_shared<const cmd::RestoreInfo>(head.last_restore());
    state_.on_hold_since = head.on_hold_since();
    state_.cluster_id = head.cluster_id();
    state_.last_run_number = head.last_run_number();
    for (int i = 0; i < head.table_index_size() && i < static_cast<int>(kTables); ++i)
        state_.table_index[static_cast<size_t>(i)] = head.table_index(i);
    return {};
}

template <class T>
Status StateReader::put(ParsedRecord& record) {
    auto& message = message_of(*record.record, T::kRecord);
    if constexpr (std::is_same_v<typename T::Row, model::Job>) {
        DROVER_TRY(auto job, job_at(static_cast<cmd::JobAt&>(message).pool()));
        rows_.of<T>().push_back(std::move(job));
    } else if constexpr (std::is_same_v<T, Submissions>) {
        auto& of = static_cast<cmd::SubmissionOf&>(message);
        auto submission = std::move(*of.mutable_submission());
        // Fill in the namespace, job ID and version, which older drover releases left unset.
        submission.set_namespace_(of.namespace_());
        submission.set_job_id(of.job_id());
        submission.set_version(of.version());
        rows_.of<T>().push_back(std::make_shared<const model::JobSubmission>(std::move(submission)));
    } else if constexpr (std::is_same_v<T, Allocs>) {
        auto& alloc = *record.alloc;
        DROVER_TRY(alloc.job, job_at(static_cast<cmd::AllocOf&>(message).pool()));
        auto& usage = usages_[std::string(alloc.brief.node_id)];
        if (holds_resources(alloc)) add_usage(usage, *record.with_resources);
        if (takes_quota(alloc))
            quota_uses_[record.with_resources->namespace_()].add(QuotaUse(*record.with_resources));
        if (is_stopping(alloc))
            stopping_uses_[pair_key(alloc.brief.ns, alloc.brief.node_id)].add(
                QuotaUse(*record.with_resources));
        if (holds_resources(alloc))
            count_requests(state_.request_mix, alloc, record.with_resources->allocated_resources(), 1);
        count_held_gpus(state_, alloc, 1);
        index_replica_at_risk(state_, nullptr, &alloc);
        rows_.of<T>().push_back(std::move(record.alloc));
    } else {
        using Row = typename T::Row;
        rows_.of<T>().push_back(std::make_shared<const Row>(std::move(static_cast<Row&>(message))));
    }
    return {};
}

Result<JobPtr> StateReader::job_at(uint64_t position) const {
    if (position >= pool_.size())
        return make_error(Code::DataLoss, "snapshot refers to job {}, but has only {} jobs", position,
                          pool_.size());
    return pool_[position];
}

Status write_state(const State& state, const raft::RecordSink& sink, const std::vector<JobPtr>& pool) {
    SnapshotRecord head;
    head.mutable_head()->set_format(state::feature_level(state));
    if (state.features) *head.mutable_head()->mutable_features() = *state.features;
    head.mutable_head()->set_index(state.index);
    head.mutable_head()->set_cluster_id(state.cluster_id);
    head.mutable_head()->set_last_run_number(state.last_run_number);
    head.mutable_head()->set_ahead(state.ahead);
    head.mutable_head()->set_restored(state.restored);
    if (state.last_restore) *head.mutable_head()->mutable_last_restore() = *state.last_restore;
    head.mutable_head()->set_on_hold_since(state.on_hold_since);
    for (auto index : state.table_index) head.mutable_head()->add_table_index(index);
    DROVER_CHECK(sink(head.SerializeAsString()));
    Writer writer(sink);
    auto status = writer.write_pool(pool);
    each_table([&]<class T>(T) {
        if (status) status = writer.write(state.of<T>());
    });
    return status;
}

}  // namespace drover::server
