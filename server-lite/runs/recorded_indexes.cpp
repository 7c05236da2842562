// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/recorded_indexes.h"

#include <algorithm>
#include <unordered_map>
#include <vector>

#include "base/clock.h"

namespace drover::server {
namespace {

// Converts between an index's times, in order, and the small numbers of RecordedIndexes.
class TimeSteps {
 public:
    explicit TimeSteps(int64_t submit_time) : last_ms_(submit_time / kMillisecond) {}

    uint64_t pack(int64_t time) {
        if (time == 0) return 0;
        const int64_t step = std::max<int64_t>(0, time / kMillisecond - last_ms_);
        last_ms_ += step;
        return static_cast<uint64_t>(step) + 1;
    }
    int64_t unpack(uint64_t step) {
        if (step == 0) return 0;
        last_ms_ += static_cast<int64_t>(step - 1);
        return last_ms_ * kMillisecond;
    }

 private:
    int64_t last_ms_;
};

model::RunIndex unpack_index(const model::RecordedIndexes& all, int at, int64_t submit_time) {
    model::RunIndex index;
    index.set_group(all.texts(0));
    index.set_first(at);
    index.set_last(at);
    index.set_status(all.texts(static_cast<int>(all.status(at))));
    index.set_node_name(all.texts(static_cast<int>(all.node_name(at))));
    if (all.exit_code(at) > 0) index.set_exit_code(all.exit_code(at) - 1);
    index.set_attempts(all.attempts(at));
    TimeSteps times(submit_time);
    index.set_start_time(times.unpack(all.start_ms(at)));
    index.set_task_start_time(times.unpack(all.task_start_ms(at)));
    index.set_finish_time(times.unpack(all.finish_ms(at)));
    if (all.memory_kills(at) + all.peak_memory_mb(at) + all.cpu_ms(at) == 0) return index;
    auto& usage = *index.mutable_usage();
    usage.set_memory_kills(all.memory_kills(at));
    usage.set_peak_memory_mb(static_cast<int64_t>(all.peak_memory_mb(at)));
    usage.set_cpu_time(static_cast<int64_t>(all.cpu_ms(at)) * kMillisecond);
    return index;
}

bool extends_range(const model::RunIndex& range, const model::RunIndex& next) {
    return range.start_time() == 0 && next.start_time() == 0 && range.status() == next.status() &&
           range.attempts() == next.attempts() && range.exit_code() == next.exit_code();
}

}  // namespace

std::string pack_indexes(const model::Run& run) {
    if (run.indexes().empty()) return "";
    model::RecordedIndexes all;
    std::unordered_map<std::string, uint32_t> positions;
    const auto position_of = [&](const std::string& text) {
        const auto [found, is_new] = positions.try_emplace(text, positions.size());
        if (is_new) all.add_texts(text);
        return found->second;
    };
    position_of(run.indexes(0).group());
    for (const auto& range : run.indexes()) {
        if (range.group() != run.indexes(0).group()) break;
        for (int64_t at = range.first(); at <= range.last() && at < kRecordedIndexesMax; ++at) {
            all.add_status(position_of(range.status()));
            all.add_node_name(position_of(range.node_name()));
            all.add_exit_code(range.has_exit_code() ? static_cast<uint32_t>(range.exit_code() + 1) : 0);
            all.add_attempts(static_cast<uint32_t>(range.attempts()));
            TimeSteps times(run.submit_time());
            all.add_start_ms(times.pack(range.start_time()));
            all.add_task_start_ms(times.pack(range.task_start_time()));
            all.add_finish_ms(times.pack(range.finish_time()));
            all.add_memory_kills(static_cast<uint32_t>(range.usage().memory_kills()));
            all.add_peak_memory_mb(static_cast<uint64_t>(range.usage().peak_memory_mb()));
            all.add_cpu_ms(static_cast<uint64_t>(range.usage().cpu_time() / kMillisecond));
        }
    }
    return all.SerializeAsString();
}

void expand_recorded_indexes(model::Run& record) {
    model::RecordedIndexes all;
    const bool has_any = all.ParseFromString(record.recorded_indexes()) && all.status_size() > 0;
    record.clear_recorded_indexes();
    if (!has_any) return;
    std::vector<model::RunIndex> first, others;
    first.reserve(static_cast<size_t>(all.status_size()));
    for (int at = 0; at < all.status_size(); ++at)
        first.push_back(unpack_index(all, at, record.submit_time()));
    for (auto& range : *record.mutable_indexes()) {
        if (range.group() == all.texts(0) && range.first() < all.status_size()) {
            if (!range.alloc_id().empty()) first[static_cast<size_t>(range.first())] = range;
            range.set_first(all.status_size());
        }
        if (range.first() <= range.last()) others.push_back(std::move(range));
    }
    auto& indexes = *record.mutable_indexes();
    indexes.Clear();
    for (auto& index : first) {
        if (!indexes.empty() && extends_range(*indexes.rbegin(), index))
            indexes.rbegin()->set_last(index.last());
        else
            indexes.Add(std::move(index));
    }
    for (auto& range : others) indexes.Add(std::move(range));
}

}  // namespace drover::server
