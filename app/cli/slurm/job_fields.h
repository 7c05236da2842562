// SPDX-License-Identifier: Apache-2.0
// The fields that squeue, sacct and scontrol can print about a job.
#pragma once
#include <future>

#include "cli/slurm/job_rows.h"
#include "proto/model/queue.pb.h"

namespace drover::cli::slurm {

enum class FieldStyle { Queue, Accounting, Control };

class FieldReader;
struct JobField {
    std::string_view
        names;  // separated by spaces; the first is sacct's heading, and a letter is squeue's code
    std::string_view queue_heading;  // empty for the name in capitals
    size_t accounting_width;
    std::string (*read)(FieldReader&, const JobRow&);
};
std::span<const JobField> job_fields();
// Only the case of a single letter matters. A field of Slurm that drover lacks has no names, and no values.
Result<JobField> find_job_field(const std::string& name);

class FieldReader {
 public:
    explicit FieldReader(FieldStyle of) : style(of) {}
    // The job is read on demand. It is empty if it has been garbage-collected.
    const model::Job& job(const JobRow& row);
    // Returns the run's entry in the batch queue, which is read on demand, or an empty one. `Unusual` is
    // cheaper, and lacks the jobs that only wait for capacity.
    enum class Entries : uint8_t { Unusual, All };
    const model::QueuedJob& queued(const JobRow& row, Entries wanted);
    // Begins to read the unusual entries, so that the servers work on both of a listing's requests at once.
    void prefetch_queue();

    const FieldStyle style;
    const int64_t now = unix_now();

 private:
    const model::Run* loaded_ = nullptr;
    model::Job job_;
    std::optional<Entries> queue_entries_;
    std::future<std::vector<model::QueuedJob>> prefetched_;
    std::map<std::pair<std::string, std::string>, model::QueuedJob> queue_;  // by namespace and ID
};

}  // namespace drover::cli::slurm
