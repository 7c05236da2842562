// SPDX-License-Identifier: Apache-2.0
#include "base/clock.h"

#include <gtest/gtest.h>

namespace drover {

TEST(Duration, ParsesGoText) {
    EXPECT_EQ(*parse_duration("1h30m"), 90 * kMinute);
    EXPECT_EQ(*parse_duration("500ms"), 500 * kMillisecond);
    EXPECT_EQ(*parse_duration("1.5s"), 1500 * kMillisecond);
    EXPECT_EQ(*parse_duration("-2m"), -2 * kMinute);
    EXPECT_EQ(*parse_duration("0"), 0);
    EXPECT_FALSE(parse_duration("5"));
    EXPECT_FALSE(parse_duration(""));
    EXPECT_FALSE(parse_duration("3 days"));
    EXPECT_FALSE(parse_duration("9999999999h"));
}

TEST(Duration, PrintsAsGo) {
    EXPECT_EQ(format_duration(90 * kMinute), "1h30m0s");
    EXPECT_EQ(format_duration(15 * kSecond), "15s");
    EXPECT_EQ(format_duration(1500 * kMillisecond), "1.5s");
    EXPECT_EQ(format_duration(20 * kMillisecond), "20ms");
    EXPECT_EQ(format_duration(0), "0s");
    EXPECT_EQ(format_duration(-kSecond), "-1s");
}

TEST(Rfc3339, RoundTrips) {
    int64_t t = 1795248756455339348;
    EXPECT_EQ(*parse_rfc3339(format_rfc3339(t)), t);
    EXPECT_EQ(format_rfc3339(0), "1970-01-01T00:00:00Z");
    EXPECT_EQ(format_rfc3339(1709210096 * kSecond + 20), "2024-02-29T12:34:56.00000002Z");
    EXPECT_EQ(format_rfc3339(-kSecond / 2), "1969-12-31T23:59:59.5Z");
    EXPECT_EQ(format_rfc3339(INT64_MIN), "1677-09-21T00:12:43.145224192Z");
    EXPECT_EQ(format_rfc3339(INT64_MAX), "2262-04-11T23:47:16.854775807Z");
    EXPECT_EQ(*parse_rfc3339("1970-01-01T01:00:00+01:00"), 0);
    EXPECT_GT(*parse_rfc3339("9999-12-31T23:59:59.9Z"), *parse_rfc3339("2262-01-01T00:00:00Z"));
    EXPECT_LT(*parse_rfc3339("0001-01-01T00:00:00Z"), *parse_rfc3339("1678-01-01T00:00:00Z"));
    EXPECT_FALSE(parse_rfc3339("yesterday"));
}

TEST(Clock, ConvertsCalendarTimes) {
    EXPECT_EQ(to_unix_seconds({2024, 2, 29, 1, 2, 3}), 1709168523);
    for (const CivilTime& invalid : {CivilTime{2023, 2, 29}, {2024, 257, 1}, {2024, 1, 1, 24}})
        EXPECT_FALSE(to_unix_seconds(invalid));
    for (const int64_t seconds : {-62167219200, -1L, 253402300799})
        EXPECT_EQ(to_unix_seconds(to_civil(seconds)), seconds);
    EXPECT_EQ(to_civil(-1).weekday, 3);
    EXPECT_EQ(to_civil(-1).year_day, 365);
    EXPECT_EQ(format_utc(-1, "%F %T"), "1969-12-31 23:59:59");
    EXPECT_EQ(parse_rfc3339(format_local_rfc3339(kHour + 1)).value(), kHour);
}

}  // namespace drover
