// SPDX-License-Identifier: Apache-2.0
// Follows a waiting run's place in the batch queue, for the commands that wait for it.
#pragma once
#include <string>
#include <vector>

#include "api/client/client.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "proto/model/run.pb.h"

namespace drover::cli {

class WaitReporter {
 public:
    // Returns lines that say why the run waits, or nothing if that has not changed. Reads the queue less
    // often the longer the run waits.
    std::vector<std::string> poll(api::Client& client, const model::Run& run, int64_t now_ns);
    // Call this instead of poll() while the run does not wait.
    void reset();
    // Shortens the duration of a blocking query, so that it returns when poll() is due.
    int64_t limit_wait(int64_t wait_ns) const;

 private:
    Backoff backoff_{kSecond / 4, 30 * kSecond};
    int64_t next_read_at_ = 0;  // 0 while the run does not wait
    std::string reported_;
};

}  // namespace drover::cli
