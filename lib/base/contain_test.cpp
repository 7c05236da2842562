// SPDX-License-Identifier: Apache-2.0
#include "base/contain.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/json.h"
#include "base/log.h"

namespace drover {
namespace {

TEST(Contain, PassesResultsThrough) {
    EXPECT_TRUE(contain("work", [] {}));
    EXPECT_EQ(contain("work", [] { return 3; }).value(), 3);
    EXPECT_EQ(contain("work", [] { return Result<int>(Error(Code::NotFound, "")); }).error().code(),
              Code::NotFound);
}

TEST(Contain, LogsTheExceptionAndHidesItFromTheCaller) {
    std::string logged;
    const int tap = log::add_tap(log::Level::Error, [&](std::string_view line) { logged += line; });
    const Status status = contain("work", [] { throw std::length_error("secret"); });
    log::remove_tap(tap);
    ASSERT_FALSE(status);
    EXPECT_EQ(status.error().message(), "internal error in work; the agent's log has the cause");
    EXPECT_NE(logged.find("std::length_error: secret"), std::string::npos) << logged;
}

TEST(CrashLogDeathTest, AFailedAssertionReachesTheLogFile) {
    const std::string path = fmt::format("{}/crash-{}.log", ::testing::TempDir(), ::getpid());
    const auto crash = [&] {
        log::configure({.format = log::Format::Json, .file = path});
        DROVER_ASSERT(path == "other");
    };
    const std::string before = format_utc(unix_now(), "%FT%T");
    EXPECT_DEATH(crash(), "assertion failed");
    const auto line = try_parse_json(read_file(path, 4096).value_or(""));
    ::unlink(path.c_str());
    EXPECT_TRUE(text_at(line, "@message").starts_with("assertion failed: path == 'other'"));
    EXPECT_GE(text_at(line, "@timestamp"), before);
    EXPECT_LE(text_at(line, "@timestamp"), format_utc(unix_now() + kSecond, "%FT%T"));
}

}  // namespace
}  // namespace drover
