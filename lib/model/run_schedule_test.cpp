// SPDX-License-Identifier: Apache-2.0
// Tests task schedules, also across daylight saving changes. Europe/Berlin moves from 02:00 to 03:00 on
// Sunday 2026-03-29, and from 03:00 to 02:00 on Sunday 2026-10-25.
#include "model/run_schedule.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

Task scheduled_task(const std::string& start, const std::string& end,
                    const std::string& zone = "Europe/Berlin") {
    Task task;
    auto& cron = *task.mutable_schedule()->mutable_cron();
    cron.set_start(start);
    cron.set_end(end);
    cron.set_timezone(zone);
    return task;
}

// Describes the state of the task's schedule at `time`, such as "open until 03-27T16:00:00+01:00". Returns
// the error message if the schedule is invalid.
std::string span_at(const Task& task, const std::string& time = "2026-03-27T12:00:00Z") {
    const auto hours = RunSchedule::of(task);
    if (!hours) return hours.error().message();
    const auto span = hours->at(parse_rfc3339(time).value_or(0));
    return fmt::format("{} until {}", span.open ? "open" : "closed",
                       span.until == 0 ? "ever" : hours->text(span.until).substr(5));
}

TEST(RunSchedule, StartIsInclusiveAndEndExclusive) {
    const auto task = scheduled_task("30 9 * * MON-FRI *", "0 16");
    EXPECT_EQ(span_at(task, "2026-03-27T09:29:59+01:00"), "closed until 03-27T09:30:00+01:00");
    EXPECT_EQ(span_at(task, "2026-03-27T09:30:00+01:00"), "open until 03-27T16:00:00+01:00");
    EXPECT_EQ(span_at(task, "2026-03-27T15:59:59+01:00"), "open until 03-27T16:00:00+01:00");
    EXPECT_EQ(span_at(task, "2026-03-27T16:00:00+01:00"), "closed until 03-30T09:30:00+02:00");
    EXPECT_EQ(span_at(task, "2026-03-28T12:00:00+01:00"), "closed until 03-30T09:30:00+02:00");
}

TEST(RunSchedule, WindowSpansMidnightAndDst) {
    const auto task = scheduled_task("0 22 * * SAT", "30 2");
    EXPECT_EQ(span_at(task, "2026-03-22T01:00:00+01:00"), "open until 03-22T02:30:00+01:00");
    EXPECT_EQ(span_at(task, "2026-03-29T01:00:00+01:00"), "open until 03-29T03:00:00+02:00");
    EXPECT_EQ(span_at(task, "2026-10-25T02:10:00+02:00"), "open until 10-25T02:30:00+02:00");
    EXPECT_EQ(span_at(task, "2026-10-25T02:10:00+01:00"), "closed until 10-31T22:00:00+01:00");
}

TEST(RunSchedule, EqualStartAndEndCoverWholeDay) {
    const auto task = scheduled_task("0 0 * * MON-FRI", "0 0", "UTC");
    EXPECT_EQ(span_at(task, "2026-03-27T00:00:00Z"), "open until 03-28T00:00:00Z");
    EXPECT_EQ(span_at(task, "2026-03-28T00:00:00Z"), "closed until 03-30T00:00:00Z");
}

TEST(RunSchedule, AfterItsLastYearItStaysClosed) {
    EXPECT_EQ(span_at(scheduled_task("0 9 * * * 2025", "0 17")), "closed until ever");
}

TEST(RunSchedule, ReportsInvalidSchedules) {
    EXPECT_EQ(span_at(scheduled_task("0 30 9 * * *", "0 17")),
              R"(start "0 30 9 * * *": "30" is not a valid hour, expected 0 to 23)");
    EXPECT_EQ(span_at(scheduled_task("0 9 * * *", "0 17 *")),
              R"(end "0 17 *": expected a minute and an hour, such as "0 16")");
    EXPECT_EQ(span_at(scheduled_task("0 9 * * *", "17 30")),
              R"(end "17 30": "30" is not a valid hour, expected 0 to 23)");
    EXPECT_TRUE(span_at(scheduled_task("0 9 * * *", "")).starts_with("expected a cron block"));
    EXPECT_TRUE(span_at(scheduled_task("0 9 * * *", "0 17", "../etc")).starts_with("unknown time zone"));
    auto last = scheduled_task("0 9 * * *", "0 17");
    last.mutable_lifecycle()->set_hook("poststop");
    EXPECT_TRUE(span_at(last).starts_with("not allowed in a poststop task"));
}

}  // namespace
}  // namespace drover::model
