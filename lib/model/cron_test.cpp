// SPDX-License-Identifier: Apache-2.0
// Goal: periodic jobs run when people who know cron expect it, also when clocks are changed. Method: the next
// launches after a time, as clocks of the time zone show them. Europe/Berlin went from 2 to 3 on 2026-03-29,
// and goes from 3 to 2 on 2026-10-25.
#include "model/cron.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "base/strings.h"
#include "model/next_launch.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

// The days and times of the next `count` launches: "03-29T03:00:00+02:00 ...".
std::string launches(const std::string& cron, const std::string& after, int count = 1,
                     const std::string& zone = "Europe/Berlin") {
    PeriodicConfig periodic;
    periodic.add_specs(cron);
    periodic.set_time_zone(zone);
    int64_t at = parse_rfc3339(after).value_or(0);
    std::vector<std::string> out;
    for (int i = 0; i < count; ++i) {
        const auto next = next_launch(periodic, at);
        if (!next) return next.error().message();
        if (*next == 0) return "never";
        at = *next;
        out.push_back(format_launch_time(periodic, at).substr(5));
    }
    return join(out, " ");
}

TEST(Cron, KnowsTheDialect) {
    for (const char* good :
         {"@daily", "*/15 9-17 * * mon-fri", "0 0 L * ?", "0 0 15W,LW january 5#3", "0\t12 1,15 * 7",
          "5/10 * * * 5L", "0 0 1 1 * 2030", "30 0 0 1 1 * 1999", "0 0 29 2 *"})
        EXPECT_TRUE(Cron::parse(good)) << good;
    for (const char* bad : {"@never", "* * * *", "99 99 * * *", "* 24 * * *", "* * 0 * *", "* * * 13 *",
                            "* * * * 8", "* * * * 5#6", "*/0 * * * *", "1- * * * *", ", * * * *", "L * * * *",
                            "* * * * * 1969", "* 22-3 * * *"})
        EXPECT_FALSE(Cron::parse(bad)) << bad;
    for (const char* never : {"0 0 30 2 *", "0 0 31 4,6,9,11 *", "0 0 29 2 * 2027"}) {
        const auto refused = Cron::parse(never);
        ASSERT_FALSE(refused) << never;
        EXPECT_NE(refused.error().message().find("never run"), std::string::npos)
            << refused.error().message();
    }
}

TEST(Cron, FindsTheNextTime) {
    const std::string now = "2026-11-21T08:10:18Z";  // a Saturday
    const auto utc = [&](const char* cron, int count = 1) { return launches(cron, now, count, "UTC"); };
    EXPECT_EQ(utc("30 8 * * *"), "11-21T08:30:00Z");
    EXPECT_EQ(utc("10 8 * * *"), "11-22T08:10:00Z");
    EXPECT_EQ(utc("20/20 * * * *", 3), "11-21T08:20:00Z 11-21T08:40:00Z 11-21T09:20:00Z");
    EXPECT_EQ(utc("*/20 * * * * * *", 2), "11-21T08:10:20Z 11-21T08:10:40Z");
    EXPECT_EQ(utc("0 9 * * fri-sun", 3), "11-21T09:00:00Z 11-22T09:00:00Z 11-27T09:00:00Z");
    EXPECT_EQ(utc("0 0 L * *", 2), "11-30T00:00:00Z 12-31T00:00:00Z");
    EXPECT_EQ(utc("0 0 LW * *", 2), "11-30T00:00:00Z 12-31T00:00:00Z");
    EXPECT_EQ(utc("0 0 22W * *", 2), "11-23T00:00:00Z 12-22T00:00:00Z");
    EXPECT_EQ(utc("0 0 * * 5#4"), "11-27T00:00:00Z");
    EXPECT_EQ(utc("0 0 * * 1L"), "11-30T00:00:00Z");
    EXPECT_EQ(utc("0 0 13 * fri", 3), "11-27T00:00:00Z 12-04T00:00:00Z 12-11T00:00:00Z")
        << "either is enough";
    EXPECT_EQ(utc("0 0 29 2 *"), "02-29T00:00:00Z");
    EXPECT_EQ(utc("0 0 1 1 * 2025"), "never");
    EXPECT_EQ(launches("30 9 * * *", now), "11-21T09:30:00+01:00");
}

TEST(Cron, RunsOnceADayWhenClocksAreChanged) {
    EXPECT_EQ(launches("30 2 * * *", "2026-03-28T00:00:00Z", 3),
              "03-28T02:30:00+01:00 03-29T03:00:00+02:00 03-30T02:30:00+02:00");
    EXPECT_EQ(launches("0,30 2 * * *", "2026-03-29T00:00:00Z", 2),
              "03-29T03:00:00+02:00 03-30T02:00:00+02:00");
    EXPECT_EQ(launches("30 2 * * *", "2026-10-24T12:00:00Z", 2), "10-25T02:30:00+02:00 10-26T02:30:00+01:00");
    EXPECT_EQ(launches("30 2 * * *", "2026-10-25T01:10:00Z"), "10-26T02:30:00+01:00")
        << "in the second such hour";
}

TEST(Cron, EveryFewMinutesGoByTheTimeThatPasses) {
    EXPECT_EQ(launches("*/30 * * * *", "2026-03-29T00:10:00Z", 3),
              "03-29T01:30:00+01:00 03-29T03:00:00+02:00 03-29T03:30:00+02:00");
    EXPECT_EQ(launches("*/30 * * * *", "2026-10-24T23:50:00Z", 6),
              "10-25T02:00:00+02:00 10-25T02:30:00+02:00 10-25T02:00:00+01:00 10-25T02:30:00+01:00 "
              "10-25T03:00:00+01:00 10-25T03:30:00+01:00");
    EXPECT_EQ(launches("0 * * * *", "2026-03-29T00:30:00Z"), "03-29T03:00:00+02:00");
}

TEST(Cron, NamesOfTimeZonesLeadToNoOtherFile) {
    for (const char* bad :
         {"Mars/Olympus", "Europe", "../zoneinfo/UTC", "/etc/localtime", "file:/etc/localtime"})
        EXPECT_NE(launches("@daily", "2026-01-01T00:00:00Z", 1, bad).find("unknown time zone"),
                  std::string::npos)
            << bad;
}

}  // namespace
}  // namespace drover::model
