// SPDX-License-Identifier: Apache-2.0
// Success and failure thresholds of health checks, and their schedule. No I/O.
#pragma once
#include <cstdint>

#include "agent/services/check.h"

namespace drover::agent {

class CheckThresholds {
 public:
    explicit CheckThresholds(const Check& check);

    // Records the result of one run and returns the check's new status.
    CheckStatus record(CheckStatus found);

 private:
    const int64_t successes_wanted_, failures_until_warning_, failures_until_critical_;
    int64_t successes_, failures_;  // consecutive results
    CheckStatus status_;
};

// These return the monotonic time at which to run a check. The first run is scheduled soon, since a
// deployment may be waiting for it. Later runs are shifted by an offset that differs for each check, so that
// checks that started together do not all run at once.
int64_t first_run(const Check& check, int64_t now_ns);
int64_t next_run(const Check& check, int64_t begun_ns, int64_t now_ns);
// Schedules a check that has never passed, with exponential backoff up to its interval.
int64_t next_try(const Check& check, int failures, int64_t now_ns);

}  // namespace drover::agent
