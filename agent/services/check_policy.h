// SPDX-License-Identifier: Apache-2.0
// What several runs of a check say together, and when the next one is due. Pure.
#pragma once
#include <cstdint>

#include "agent/services/check.h"

namespace drover::agent {

class CheckJudge {
 public:
    explicit CheckJudge(const Check& check);

    // What a run found; returns the check's status from now on.
    CheckStatus judge(CheckStatus found);

 private:
    const int64_t successes_wanted_, failures_until_warning_, failures_until_critical_;
    int64_t successes_, failures_;  // in a row
    CheckStatus status_;
};

// Monotonic. The first run comes soon, since a deployment may wait for it; each later one at the check's own
// moment of the interval, so that a thousand checks that began together do not stay together.
int64_t first_run(const Check& check, int64_t now_ns);
int64_t next_run(const Check& check, int64_t begun_ns, int64_t now_ns);
// A service that starts is asked again soon, after pauses that grow to the interval. `failures`: all its runs
// so far.
int64_t next_try(const Check& check, int failures, int64_t now_ns);

}  // namespace drover::agent
