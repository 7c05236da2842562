// SPDX-License-Identifier: Apache-2.0
// TaskHours: when a task with a `schedule` block runs: from each start to the next end. Callers say what time
// it is.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"
#include "model/cron.h"
#include "model/fwd.h"
#include "model/time_zone.h"

namespace drover::model {

class RunSchedule {
 public:
    // InvalidArgument says what is wrong with the block. Without a time zone, this machine's counts.
    static Result<RunSchedule> of(const Task& task);

    struct Span {
        bool open = false;  // the task is to run
        int64_t until = 0;  // unix ns; 0: for ever
    };
    Span at(int64_t now) const;

    std::string text(int64_t time) const { return clock_text(time, zone_); }

 private:
    RunSchedule(const Cron& start, const Cron& end, absl::TimeZone zone)
        : start_(start), end_(end), zone_(zone) {}

    Cron start_, end_;
    absl::TimeZone zone_;
};

}  // namespace drover::model
