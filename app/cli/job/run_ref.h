// SPDX-License-Identifier: Apache-2.0
// Names, reads and describes runs, for the commands that work with them.
#pragma once
#include <string>
#include <vector>

#include "api/client/client.h"
#include "proto/model/run.pb.h"

namespace drover::cli {

inline constexpr int kExitTimedOut = 124;  // as in timeout(1)
inline constexpr int kExitNoResult =
    125;  // the run did not succeed, and its command has no exit code for that

struct RunRef {
    std::string job_id;
    std::vector<int64_t> indexes;  // sorted; empty for the whole run
};

// Parses "RUN", "RUN[3]" or "RUN[0-9,12]".
Result<RunRef> parse_run_ref(std::string_view text);

// Reads a run. `brief` omits its indexes. With `index`, waits up to `wait_ms` for a change after that index,
// updates it, and retries while the servers are unavailable.
Result<model::Run> get_run(api::Client& client, const std::string& job_id, bool brief,
                           uint64_t* index = nullptr, int64_t wait_ms = 60'000);

// Returns the part of the run that consists of these indexes, with its own status and exit code. Fails if the
// run lacks one of them.
Result<model::Run> select_indexes(model::Run run, const std::vector<int64_t>& indexes);

// Returns the exit code for a run that has ended.
int exit_code_of(const model::Run& run);
// Returns a phrase such as "failed with exit code 7" or "timed out".
std::string describe_run(const model::Run& run);
// Returns the number of indexes with each status, such as "5 succeeded, 2 running, 1 waiting".
std::string describe_counts(const model::Run& run);
// Returns the submitter, status and progress, for key_values().
std::vector<std::pair<std::string, std::string>> run_facts(const model::Run& run);

}  // namespace drover::cli
