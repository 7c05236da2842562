// SPDX-License-Identifier: Apache-2.0
// Tests that container logs in dockerd's wire format are read exactly once.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/files.h"
#include "drivers/docker/log_parser.h"
#include "drivers/docker/log_spool.h"

namespace drover::drivers {
namespace {

std::string frame(char stream, const std::string& payload) {
    std::string head{stream, 0, 0, 0};
    for (int shift : {24, 16, 8, 0}) head += static_cast<char>(payload.size() >> shift & 0xff);
    return head + payload;
}

TEST(LogParser, ParsesMessagesSplitAtAnyByte) {
    const std::string stamp = "2026-11-21T10:00:00.000000005Z ";
    const std::string bytes =
        frame(1, stamp + "one\n") + frame(2, stamp + "two\n") + frame(1, stamp + "no newline");
    for (size_t step = 1; step <= bytes.size(); ++step) {
        LogParser parser(false);
        std::string output;
        auto take = [&](const LogMessage& message) {
            output += fmt::format("{}|{}|{};", static_cast<int>(message.source), message.timestamp_ns % 1000,
                                  message.bytes);
        };
        for (size_t at = 0; at < bytes.size(); at += step)
            ASSERT_TRUE(parser.feed(bytes.substr(at, step), take));
        EXPECT_EQ(output, "0|5|one\n;1|5|two\n;0|5|no newline;");
    }
    LogParser parser(false), raw(true);
    EXPECT_FALSE(parser.feed("garbage that is no frame at all", [](const LogMessage&) {}));
    EXPECT_FALSE(raw.feed("garbage-that-has-no-timestamp-at-all", [](const LogMessage&) {}));
    LogParser other(false);
    EXPECT_FALSE(
        other.feed(frame(1, "no timestamp here, but long enough for one\n"), [](const LogMessage&) {}));
}

// When dockerd serves logs from its local cache, timestamps are in the host's time zone.
TEST(LogParser, ReadsTimestampsOfEveryZone) {
    const std::string line(16 << 10, 'x');  // the maximum size of a log chunk
    for (const char* stamp : {"2026-11-21T10:00:00.000000005Z ", "2026-11-21T11:00:00.000000005+01:00 ",
                              "2026-11-21T04:30:00.000000005-05:30 "}) {
        for (const bool tty : {false, true}) {
            std::string bytes;
            for (const std::string& output : {std::string("one\n"), line, std::string("two\n")})
                bytes += tty ? stamp + output : frame(1, stamp + output);
            LogParser parser(tty);
            std::string read;
            auto take = [&](const LogMessage& message) {
                EXPECT_EQ(message.timestamp_ns, 1'795'255'200'000'000'005) << stamp;
                read += message.bytes;
            };
            for (size_t at = 0; at < bytes.size(); at += 11)
                ASSERT_TRUE(parser.feed(bytes.substr(at, 11), take)) << stamp;
            ASSERT_TRUE(parser.finish(take));
            EXPECT_TRUE(read == "one\n" + line + "two\n") << stamp << read.size();
        }
    }
}

TEST(LogParser, ReportsDaemonErrorsSeparately) {
    const std::string text = "Error grabbing logs: too many open files";
    LogParser parser(false);
    const Status parsed = parser.feed(frame(3, text), [](const LogMessage&) { FAIL(); });
    ASSERT_FALSE(parsed);
    EXPECT_EQ(parsed.error().code(), Code::Unavailable);
    EXPECT_EQ(parsed.error().message(), text);
}

// dockerd's log can be out of order by up to a second. A reader that reconnects at any point must still get
// each message once. With `strict`, the daemon applies `since` to every message; otherwise it only skips to
// the first match.
TEST(LogCursor, DeliversEachMessageOnceAcrossReconnects) {
    std::vector<int64_t> log;
    for (int64_t i = 0; i < 400; ++i)
        log.push_back(1'000'000'000'000 + i * 7'000'000 / 3 * 3 - (i % 5 == 3 ? 900'000'000 : 0) -
                      i % 2 * 7'000'000);
    for (const bool strict : {true, false}) {
        LogPosition at;
        std::vector<int64_t> taken;
        while (taken.size() < log.size()) {
            LogCursor cursor(at);
            bool begun = false;
            size_t fresh = 0;
            for (int64_t timestamp : log) {
                if ((strict || !begun) && timestamp < at.since_ns) continue;
                begun = true;
                if (!cursor.is_new({.timestamp_ns = timestamp, .bytes = "\n"})) continue;
                taken.push_back(timestamp);
                if (++fresh == taken.size() % 7 + 1) break;
            }
            ASSERT_GT(fresh, 0u);
            at = cursor.position();
        }
        EXPECT_EQ(taken, log) << "strict " << strict;
    }
    // The cursor does not wait for messages that the daemon has dropped.
    LogCursor cursor({.since_ns = 100, .count = 50, .newest_ns = 200});
    EXPECT_FALSE(cursor.is_new({.timestamp_ns = 150, .bytes = "\n"}));
    EXPECT_TRUE(cursor.is_new({.timestamp_ns = 201, .bytes = "\n"}));
    EXPECT_TRUE(cursor.is_new({.timestamp_ns = 199, .bytes = "\n"}));
}

// All chunks of a long line have the first chunk's timestamp, even when newer messages come between them.
TEST(LogCursor, DeliversEachChunkOfALongLineOnce) {
    struct Entry {
        char stream;
        int seconds;
        std::string bytes;
    };
    auto piece = [](char letter) { return std::string(16 << 10, letter); };
    const std::vector<Entry> log{
        {1, 0, "begin\n"},  {2, 1, piece('a')}, {1, 4, "hi\n"},     {2, 1, piece('b')},  {1, 5, "ho\n"},
        {1, 5, piece('A')}, {2, 1, piece('c')}, {1, 5, piece('B')}, {2, 1, "end\n"},     {1, 5, "END\n"},
        {2, 9, piece('d')}, {2, 9, "\n"},       {1, 12, "later\n"}, {1, 13, piece('C')}, {1, 13, piece('D')},
        {2, 20, "cut\n"},   {1, 13, "last"}};
    std::string output[2];
    for (const Entry& entry : log) output[entry.stream - 1] += entry.bytes;
    // Returns the daemon's response to a request for the log since `since_ns`.
    auto response = [&](int64_t since_ns, bool strict) {
        std::string out;
        bool begun = false;
        for (const Entry& entry : log) {
            const int64_t at = 1'795'255'200'000'000'000 + entry.seconds * kSecond;
            if ((strict || !begun) && at < since_ns) continue;
            begun = true;
            out += frame(entry.stream,
                         fmt::format("2026-11-21T10:00:{:02}.000000000Z {}", entry.seconds, entry.bytes));
        }
        return out;
    };
    for (const bool strict : {true, false}) {
        for (size_t each = 1; each <= log.size(); ++each) {
            LogPosition at;
            std::string read[2];
            for (size_t fresh = each; fresh == each;) {
                ASSERT_LE(read[0].size() + read[1].size(), output[0].size() + output[1].size());
                LogCursor cursor(at);
                LogParser parser(false);
                fresh = 0;
                ASSERT_TRUE(parser.feed(response(at.since_ns, strict), [&](const LogMessage& message) {
                    if (fresh == each || !cursor.is_new(message)) return;
                    read[static_cast<size_t>(message.source)] += message.bytes;
                    if (++fresh == each) at = cursor.position();
                }));
            }
            EXPECT_TRUE(read[0] == output[0]) << "strict " << strict << ", " << each << " at a time";
            EXPECT_TRUE(read[1] == output[1]) << "strict " << strict << ", " << each << " at a time";
        }
    }
}

TEST(LogSpool, PersistsCommittedDataAndTheSendOffset) {
    char dir[] = "/tmp/drover-spool-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    int ends[2];
    ASSERT_EQ(::pipe2(ends, O_NONBLOCK | O_CLOEXEC), 0);
    UniqueFd reader(ends[0]), writer(ends[1]);
    std::string sent, read;
    auto drain = [&] {
        char buffer[65536];
        for (ssize_t n; (n = ::read(reader.get(), buffer, sizeof buffer)) > 0;)
            read.append(buffer, static_cast<size_t>(n));
    };
    for (int round = 0; round < 200; ++round) {
        // Reopen the spool as after a crash; uncommitted data must be discarded.
        auto spool = LogSpool::open(dir);
        ASSERT_TRUE(spool) << spool.error().message();
        EXPECT_EQ(spool->position().count, static_cast<uint64_t>(round));
        std::string text(40'000 + static_cast<size_t>(round), static_cast<char>('a' + round % 26));
        sent += text;
        ASSERT_TRUE(spool->append(LogSource::Stdout, text));
        ASSERT_TRUE(
            spool->commit({.since_ns = 7, .count = static_cast<uint64_t>(round) + 1, .newest_ns = 8}));
        for (auto more = spool->send(LogSource::Stdout, writer.get()); more && !*more;
             more = spool->send(LogSource::Stdout, writer.get()))
            drain();
        drain();
        ASSERT_TRUE(spool->append(LogSource::Stdout, "never committed"));
    }
    EXPECT_TRUE(read == sent) << read.size() << " of " << sent.size();
    struct stat info {};
    uint64_t bytes = 0;
    auto files = list_dir(dir);
    ASSERT_TRUE(files);
    for (const std::string& file : *files)
        if (::stat((std::string(dir) + "/" + file).c_str(), &info) == 0)
            bytes += static_cast<uint64_t>(info.st_size);
    EXPECT_LT(bytes, 4u << 20);
    ASSERT_TRUE(remove_tree(dir));
}

}  // namespace
}  // namespace drover::drivers
