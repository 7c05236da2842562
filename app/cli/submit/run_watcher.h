// SPDX-License-Identifier: Apache-2.0
// Watches a run for the commands that stay attached to it, and reports its place in the queue.
#pragma once
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cli/framework/command.h"
#include "cli/job/outage.h"
#include "cli/job/run_ref.h"
#include "cli/job/wait_reporter.h"
#include "proto/model/allocation.pb.h"
#include "proto/model/job.pb.h"

namespace drover::cli {

// Prints one of the command's own messages to stderr. Thread-safe.
void print_run_note(const Streams& io, std::string_view text, const Error* cause = nullptr);
// Returns a client with the same settings that soon notices a dead connection.
api::Client attached_client(const api::Client& client);
Status cancel_submitted_run(api::Client& client, const std::string& job_id);

class RunWatcher {
 public:
    // A `service` or system job is watched like a run that ends when the job is stopped.
    RunWatcher(const Streams& io, const api::Client& client, RunRef ref, bool service = false)
        : io_(io), client_(attached_client(client)), ref_(std::move(ref)), service_(service) {}

    // Reads the run and its allocations. After the first call, waits up to `wait_ns` for a change, and
    // retries for as long as the servers are unreachable.
    Status update(int64_t wait_ns = 10 * kSecond);
    // Reports why the run waits, if that has changed.
    void report_wait();
    // Reports each attempt that has ended and will be repeated, each memory kill and each unreachable node,
    // once.
    void report_repeats();

    bool is_service() const { return service_; }
    // Returns true if the selection has more than one index.
    bool has_several_indexes() const;
    // Returns the allocation's index, such as "3", with its group if there are several. The indexes of a
    // sysbatch job are its nodes.
    std::string label_of(const model::AllocationListStub& alloc) const;
    // Returns "index 3", "rank 3" or "the command".
    std::string subject_of(const model::AllocationListStub& alloc) const;

    // These two cover only the selected indexes.
    const model::Run& run() const { return run_; }
    const std::vector<model::AllocationListStub>& allocations() const {
        return allocations_;
    }  // oldest first

    // Returns the ID of rank 0's allocation if it is running, or an empty string.
    std::string running_first_rank() const;

    // Makes update() print the GPUs of the first allocation on each node.
    void announce_gpus() { announces_gpus_ = true; }

 private:
    void report_gpus();
    void report_event(const model::AllocationListStub& alloc, const model::TaskEvent& event);
    Status read(int64_t wait_ns);
    Status read_service();
    bool requeues(const std::string& group);

    const Streams& io_;
    api::Client client_;
    const RunRef ref_;
    const bool service_;
    model::Run run_;
    std::vector<model::AllocationListStub> allocations_;
    uint64_t index_ = 0;
    int64_t next_read_at_ = 0;
    WaitReporter wait_reporter_;
    bool has_several_groups_ = false;
    bool announces_gpus_ = false;
    std::set<std::string> announced_nodes_, announced_warnings_;
    std::set<std::string> reported_allocs_, unreachable_nodes_;
    std::set<std::pair<std::string, int64_t>> reported_events_;  // an allocation and the time of its event
    std::optional<model::Job> job_;                              // read at the first interruption
};

}  // namespace drover::cli
