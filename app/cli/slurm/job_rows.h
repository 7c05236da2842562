// SPDX-License-Identifier: Apache-2.0
// Runs as Slurm's jobs: one row for a run, or for each index of an array.
#pragma once
#include "cli/slurm/commands.h"
#include "proto/model/job.pb.h"
#include "proto/model/run.pb.h"

namespace drover::cli::slurm {

inline constexpr int64_t kQueueMemorySeconds = 3600;  // for how long `squeue --states` lists ended jobs

using RunPtr = std::shared_ptr<const model::Run>;

struct JobRow {
    RunPtr run;
    std::vector<int64_t> indexes, values;  // of an array; several after merge_pending()
    std::string_view state;                // such as "PENDING"; empty if a large record lacks it
    model::RunIndex result;
    std::vector<std::string> nodes, alloc_ids;
    bool named_whole = false;  // its whole run was asked for

    uint64_t number() const {
        return run->number() + static_cast<uint64_t>(indexes.empty() ? 0 : indexes[0]);
    }
    std::string array_text() const;  // "3" or "3-9%2"
    std::string id() const;          // "12", "12_3" or "12_[3-9%2]"
    const std::string& partition() const {
        return run->partition().empty() ? run->node_pool() : run->partition();
    }
    bool ended() const { return state != "PENDING" && state != "RUNNING"; }
};

Result<std::vector<RunPtr>> list_runs(api::Client& client, api::QueryParams query);
std::vector<JobRow> rows_of(const RunPtr& run);
// Searches all namespaces for IDs such as "12", "12_3" or "12_[3-5]". Without IDs, finds all. Oldest first.
Result<std::vector<JobRow>> find_jobs(const std::vector<std::string>& ids, api::QueryParams query = {});
// Also applies the options that select by user, name, state, partition, account and node.
Result<std::vector<JobRow>> select_jobs(const Options& options, const std::vector<std::string>& ids,
                                        api::QueryParams query);
void merge_pending(std::vector<JobRow>& rows);
std::string_view short_state(std::string_view state);
Error unknown_job();

}  // namespace drover::cli::slurm
