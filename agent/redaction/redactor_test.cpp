// SPDX-License-Identifier: Apache-2.0
#include "agent/redaction/redactor.h"

#include <gtest/gtest.h>

#include "base/log_filter.h"

namespace drover::agent {
namespace {

const std::string kAlloc = "11111111-2222-4333-8444-555555555555";
const std::string kOtherAlloc = "21111111-2222-4333-8444-555555555555";

std::string redacted(std::vector<std::string> secrets, std::string_view text) {
    Redactor redactor;
    redactor.set(kAlloc, "t", std::move(secrets));
    return redactor.redact(kAlloc, text);
}

TEST(Redactor, FindsQuotedAndUrlEncodedValues) {
    for (const std::string form :
         {"a\"B \\é😀\n1", R"(a\"B \\é😀\n1)", R"(a\\\"B \\\\é😀\\n1)", R"(a\u0022B \\\u00e9\ud83d\ude00\n1)",
          R"(a\"B \\\xc3\xa9\U0001f600\n1)", "a%22B+%5c%C3%A9😀%0A1", "a%2522b%2520%255Cé😀%250A1",
          R"(a\"B%20\\é😀%0A1)"})
        EXPECT_EQ(redacted({"a\"B \\é😀\n1"}, "%20\\n<" + form + ">%"), "%20\\n<[redacted]>%") << form;
    EXPECT_EQ(redacted({"p%40ss"}, "p%40ss, p@ss"), "[redacted], [redacted]");
}

TEST(Redactor, FindsPartsAndTruncatedValues) {
    EXPECT_EQ(redacted({"db://ann:opensesame@host"}, "host rejects opensesame"), "host rejects [redacted]");
    EXPECT_EQ(redacted({"a&b/cd"}, "bad port \"a&b\""), "bad port [redacted]");
    EXPECT_EQ(redacted({"word\n"}, "a word."), "a [redacted].");
    EXPECT_EQ(redacted({"0123456789abcdef"}, "0123456789abc... 0123"), "[redacted]... 0123");
    EXPECT_EQ(redacted({"0123456789abé"}, "0123456789abè!"), "[redacted]!");
}

TEST(Redactor, FindsOverlappingValues) {
    EXPECT_EQ(redacted({"abcd", "abcdef", "efgh"}, "abcdefgh, abcde"), "[redacted], [redacted]e");
}

TEST(Redactor, ShortValuesMatchOnlyInQuotes) {
    EXPECT_EQ(redacted({"1", ""}, "line 1: parsing \"1\" and \"\""), "line 1: parsing [redacted] and \"\"");
}

TEST(Redactor, FindsAnyJwt) {
    EXPECT_EQ(redacted({}, "jwt=eyJhbGc.eyJzdWI.c2-n_ keyJar"), "jwt=[redacted] keyJar");
}

TEST(Redactor, AppliesOnlyTheSecretsOfTheAllocation) {
    Redactor redactor;
    redactor.set(kAlloc, "a", {"first"});
    redactor.set(kAlloc, "b", {"second"});
    redactor.set(kOtherAlloc, "a", {"third"});
    EXPECT_EQ(redactor.redact(kAlloc, "first second third"), "[redacted] [redacted] third");
    redactor.set(kAlloc, "a", {});
    EXPECT_EQ(redactor.redact(kAlloc, "first second"), "first [redacted]");
}

TEST(Redactor, FiltersTheLog) {
    Redactor redactor;
    redactor.set(kAlloc, "t", {"opensesame", "task"});
    std::string last;
    const int tap = log::add_tap(log::Level::Debug,
                                 [&](std::string_view line) { last = line.substr(line.find(": ") + 2); });
    log::set_filter([&](auto component, auto& message, auto& fields) {
        redactor.redact_log_line(component, message, fields);
    });
    log::debug("client", "task failed", {{"task_id", kAlloc + "/task"}, {"error", "opensesame"}});
    EXPECT_EQ(last, "task failed: task_id=" + kAlloc + "/task error=[redacted]\n");
    log::debug("client.driver_mgr.x", "task args=opensesame");
    EXPECT_EQ(last, "task args=[redacted]\n");
    log::debug("client.driver_mgr.x", kOtherAlloc + " opensesame");
    EXPECT_EQ(last, kOtherAlloc + " opensesame\n");
    log::debug("server", "refused", {{"error", "opensesame"}});
    EXPECT_EQ(last, "refused: error=opensesame\n");
    log::set_filter(nullptr);
    log::remove_tap(tap);
}

}  // namespace
}  // namespace drover::agent
