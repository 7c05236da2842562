// SPDX-License-Identifier: Apache-2.0
#include "model/run_schedule.h"

#include <algorithm>

#include "base/clock.h"
#include "base/strings.h"
#include "proto/model/job.pb.h"

namespace drover::model {

Result<RunSchedule> RunSchedule::of(const Task& task) {
    if (task.lifecycle().hook() == "poststop")
        return make_error(Code::InvalidArgument,
                          "not allowed in a poststop task, because it would delay the end of the allocation");
    const auto& cron = task.schedule().cron();
    if (cron.start().empty() || cron.end().empty())
        return make_error(
            Code::InvalidArgument,
            R"(expected a cron block with start and end, such as "30 9 * * MON-FRI" and "0 16")");
    auto start = Cron::parse(cron.start());
    if (!start) return std::move(start).error().context(fmt::format("start {:?}", cron.start()));
    const auto words = split(replace_all(cron.end(), "\t", " "), ' ');
    if (std::ranges::count_if(words, [](const auto& word) { return !word.empty(); }) != 2)
        return make_error(Code::InvalidArgument, R"(end {:?}: expected a minute and an hour, such as "0 16")",
                          cron.end());
    auto end = Cron::parse(cron.end() + " * * *");
    if (!end) return std::move(end).error().context(fmt::format("end {:?}", cron.end()));
    DROVER_TRY(const auto zone, find_time_zone(cron.timezone().empty() ? "Local" : cron.timezone()));
    return RunSchedule(*start, *end, zone);
}

// Returns the schedule's state at `now`. The task should be running if the latest start time is no earlier
// than the latest end time.
RunSchedule::Span RunSchedule::at(int64_t now) const {
    // How far to look back for the last daily end time. 26 hours are enough even across a daylight saving
    // change.
    constexpr int64_t kLongestDay = int64_t{26} * 3600;
    const int64_t second = now / kSecond;
    int64_t last_end = second - kLongestDay;
    auto next_end = end_.next(last_end, zone_);
    for (; next_end && *next_end <= second; next_end = end_.next(last_end, zone_)) last_end = *next_end;
    const auto start = start_.next(last_end - 1, zone_);
    const bool open = start && *start <= second;
    return {open, (open ? next_end : start).value_or(0) * kSecond};
}

}  // namespace drover::model
