// SPDX-License-Identifier: Apache-2.0
// Evaluates a task's `schedule` block: the task runs from each start time to the next end time.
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
    // Returns InvalidArgument for an invalid block. The time zone defaults to the local one.
    static Result<RunSchedule> of(const Task& task);

    struct Span {
        bool open = false;  // the task should be running
        int64_t until = 0;  // when `open` next changes, in Unix ns; 0 means never
    };
    Span at(int64_t now) const;

    std::string text(int64_t time) const { return format_in_zone(time, zone_); }

 private:
    RunSchedule(const Cron& start, const Cron& end, absl::TimeZone zone)
        : start_(start), end_(end), zone_(zone) {}

    Cron start_, end_;
    absl::TimeZone zone_;
};

}  // namespace drover::model
