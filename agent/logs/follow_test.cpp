// SPDX-License-Identifier: Apache-2.0
// Goal: every byte of rotated logs once and in order, from any offset, also while they are written and
// rotated.
#include "agent/logs/follow.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <future>
#include <thread>

#include "base/files.h"
#include "base/uuid.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

class FollowTest : public testing::Test {
 protected:
    void SetUp() override {
        root_ = fmt::format("/tmp/drover-follow-{}", new_uuid());
        ASSERT_TRUE(make_dirs(root_, 0711));
        dir_ = std::make_unique<AllocDir>(root_, "a1");
        ASSERT_TRUE(dir_->build());
    }
    void TearDown() override { ASSERT_TRUE(remove_tree(root_)); }

    std::string log(int n) const { return fmt::format("{}/web.stdout.{}", dir_->logs(), n); }
    void write(int n, const std::string& text) { ASSERT_TRUE(write_file(log(n), text, 0644)); }

    // Waits for it; the stream itself never does.
    static Result<std::unique_ptr<model::StreamFrame>> next(ports::FrameStream& stream) {
        while (true) {
            auto more = std::make_shared<std::promise<void>>();
            auto frame = stream.next([more] { more->set_value(); });
            if (!frame || *frame) return frame;
            more->get_future().wait();
        }
    }

    std::string all(const std::string& origin, int64_t offset) {
        auto stream = follow_logs(*dir_, "web.stdout", origin, offset, nullptr);
        EXPECT_TRUE(stream) << stream.error().message();
        std::string text;
        while (true) {
            auto frame = next(**stream);
            if (!frame) {
                EXPECT_EQ(frame.error().code(), Code::OutOfRange);
                return text;
            }
            text += (*frame)->data();
        }
    }

    std::string root_;
    std::unique_ptr<AllocDir> dir_;
    FileWatches watches_;
};

TEST_F(FollowTest, ALinkInPlaceOfTheLogDirectoryIsNotFollowed) {
    ASSERT_TRUE(write_file(dir_->shared() + "/data/web.stdout.0", "needs read-fs"));
    ASSERT_TRUE(remove_tree(dir_->logs()));
    ASSERT_EQ(::symlink("data", dir_->logs().c_str()), 0);
    EXPECT_FALSE(follow_logs(*dir_, "web.stdout", "start", 0, nullptr));
}

TEST_F(FollowTest, OffsetsCountOverAllFiles) {
    write(2, "aaaa");
    write(3, "bbbb");
    write(10, "cc");
    ASSERT_TRUE(write_file(dir_->logs() + "/web.stderr.0", "no"));
    ASSERT_EQ(::symlink("web.stdout.10", (dir_->logs() + "/web.stdout").c_str()), 0);
    EXPECT_EQ(all("start", 0), "aaaabbbbcc");
    EXPECT_EQ(all("start", 3), "abbbbcc");
    EXPECT_EQ(all("start", 6), "bbcc");
    EXPECT_EQ(all("start", 100), "");
    EXPECT_EQ(all("end", 0), "");
    EXPECT_EQ(all("end", 2), "cc");
    EXPECT_EQ(all("end", 3), "bcc");
    EXPECT_EQ(all("end", 100), "aaaabbbbcc");
}

TEST_F(FollowTest, IsNotLedAstrayByWhatATaskPutsIntoTheDirectory) {
    write(0, "zero\n");
    write(3, "three\n");
    ASSERT_EQ(::symlink("nowhere", log(1).c_str()), 0);
    ASSERT_EQ(::mkfifo(log(2).c_str(), 0600), 0);
    EXPECT_EQ(all("start", 0), "zero\nthree\n");
}

TEST_F(FollowTest, WithoutFollowingItEndsWithTheNewestFileOfItsBeginning) {
    write(0, "a");
    write(1, "b");
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, nullptr);
    write(2, "c");
    std::string text;
    while (auto frame = next(*stream)) text += (*frame)->data();
    EXPECT_EQ(text, "ab");
}

TEST_F(FollowTest, FramesTellFileAndOffsetAfterTheData) {
    write(0, "hello");
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, nullptr);
    const auto frame = next(*stream);
    ASSERT_TRUE(frame);
    EXPECT_EQ((*frame)->file(), "alloc/logs/web.stdout.0");
    EXPECT_EQ((*frame)->offset(), 5);
}

TEST_F(FollowTest, FollowsAWriterAcrossRotations) {
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, &watches_);
    constexpr int kFiles = 20;
    constexpr int kLines = 500;
    std::thread writer([this] {
        int line = 0;
        for (int n = 0; n < kFiles; ++n) {
            FILE* out = ::fopen(log(n).c_str(), "w");
            for (int i = 0; i < kLines; ++i) {
                fmt::print(out, "{}\n", line++);
                if (i % 50 == 0) ::fflush(out);
            }
            ::fclose(out);
        }
    });
    std::string want;
    for (int i = 0; i < kFiles * kLines; ++i) want += fmt::format("{}\n", i);
    std::string got;
    while (got.size() < want.size()) {
        auto frame = next(*stream);
        ASSERT_TRUE(frame) << frame.error().message();
        got += (*frame)->data();
    }
    writer.join();
    EXPECT_EQ(got, want);
}

TEST_F(FollowTest, SkipsFilesThatWereRotatedAwayUnderIt) {
    write(0, "a");
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, &watches_);
    EXPECT_EQ((*next(*stream))->data(), "a");
    write(5, "f");
    ::unlink(log(0).c_str());
    EXPECT_EQ((*next(*stream))->data(), "f");
}

TEST_F(FollowTest, GoesOnWhereATaskRemovedItsLogs) {
    write(3, "a");
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, &watches_);
    EXPECT_EQ((*next(*stream))->data(), "a");
    ASSERT_TRUE(remove_tree(dir_->logs()));
    EXPECT_TRUE(next(*stream));  // a heartbeat
    ASSERT_TRUE(make_dirs(dir_->logs(), 0777));
    write(0, "b");
    std::string got;
    while (got.empty()) got = (*next(*stream))->data();
    EXPECT_EQ(got, "b");
}

TEST_F(FollowTest, EndsWithItsAllocation) {
    write(0, "a");
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, &watches_);
    EXPECT_EQ((*next(*stream))->data(), "a");
    ASSERT_TRUE(remove_tree(dir_->path()));
    auto frame = next(*stream);
    for (int i = 0; frame && i < 5; ++i) frame = next(*stream);  // heartbeats
    ASSERT_FALSE(frame);
    EXPECT_EQ(frame.error().code(), Code::OutOfRange);
}

TEST_F(FollowTest, EndsWithItsTaskWhenAllIsRead) {
    write(0, "a");
    std::atomic<bool> over = false;
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, &watches_, [&] { return over.load(); });
    EXPECT_EQ((*next(*stream))->data(), "a");
    write(1, "b");
    over = true;
    EXPECT_EQ((*next(*stream))->data(), "b");
    EXPECT_EQ(next(*stream).error().code(), Code::OutOfRange);
}

TEST_F(FollowTest, SendsHeartbeatsWhileNothingHappens) {
    auto stream = *follow_logs(*dir_, "web.stdout", "start", 0, &watches_);
    for (int beat = 0; beat < 2; ++beat) {
        const auto frame = next(*stream);
        ASSERT_TRUE(frame);
        EXPECT_EQ((*frame)->ByteSizeLong(), 0u);
    }
    write(0, "a");
    EXPECT_EQ((*next(*stream))->data(), "a");
}

TEST_F(FollowTest, AThousandFollowWithOneThread) {
    write(0, "a");
    constexpr size_t kFollowers = 1000;
    std::vector<std::unique_ptr<ports::FrameStream>> streams;
    std::atomic<size_t> called = 0;
    const auto wait = [&](ports::FrameStream& stream) {
        while (true) {
            auto frame = stream.next([&called] { ++called; });
            ASSERT_TRUE(frame);
            if (!*frame) return;
        }
    };
    const auto threads = [] { return list_dir("/proc/self/task")->size(); };
    streams.push_back(*follow_logs(*dir_, "web.stdout", "start", 0, &watches_));
    const size_t with_one = threads();
    while (streams.size() < kFollowers)
        streams.push_back(*follow_logs(*dir_, "web.stdout", "start", 0, &watches_));
    EXPECT_LE(threads(), with_one);  // the first count may include a thread of the previous test
    for (auto& stream : streams) wait(*stream);
    EXPECT_TRUE(
        test_support::eventually([&] { return called >= kFollowers; }));  // by its heartbeat at the latest
    EXPECT_EQ(called, kFollowers);
    for (auto& stream : streams) wait(*stream);  // and leave
}

TEST_F(FollowTest, AFileTellsOfTruncationAndRemoval) {
    const std::string path = dir_->shared() + "/data/f";
    ASSERT_TRUE(write_file(path, "12345"));
    auto stream = *follow_file(*dir_, "alloc/data/f", "end", 2, &watches_);
    EXPECT_EQ((*next(*stream))->data(), "45");
    ASSERT_EQ(::truncate(path.c_str(), 0), 0);
    EXPECT_EQ((*next(*stream))->file_event(), "file truncated");
    ASSERT_TRUE(write_file(path, "xy"));
    EXPECT_EQ((*next(*stream))->data(), "xy");
    ::unlink(path.c_str());
    EXPECT_EQ((*next(*stream))->file_event(), "file deleted");
    EXPECT_EQ(next(*stream).error().code(), Code::OutOfRange);
}

TEST_F(FollowTest, RefusesWhatMakesNoSense) {
    EXPECT_EQ(follow_logs(*dir_, "web.stdout", "middle", 0, nullptr).error().code(), Code::InvalidArgument);
    EXPECT_EQ(follow_logs(*dir_, "web.stdout", "start", -1, nullptr).error().code(), Code::InvalidArgument);
    EXPECT_EQ(follow_file(*dir_, "alloc/none", "start", 0, nullptr).error().code(), Code::NotFound);
    EXPECT_EQ(follow_file(*dir_, "../x", "start", 0, nullptr).error().code(), Code::PermissionDenied);
}

}  // namespace
}  // namespace drover::agent
