// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/retained_logs.h"

#include <gmock/gmock.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

class RetainedLogsTest : public testing::Test {
 protected:
    void TearDown() override { EXPECT_TRUE(remove_tree(root_)); }

    RetainedLogs::Indexes restart(RetentionLimits limits = {kHour, 1 << 20}) {
        logs_.emplace(root_, limits);
        return logs_->load();
    }
    std::string write_log(const std::string& id, const std::string& name, size_t bytes) {
        const auto dir = fmt::format("{}/{}/alloc/logs/", root_, id);
        EXPECT_TRUE(make_dirs(dir));
        EXPECT_TRUE(write_file(dir + name, std::string(bytes, 'x')));
        return dir;
    }
    // Each call adds a newer allocation.
    void add(const std::string& id, const std::string& team = "default", size_t bytes = 1) {
        write_log(id, "t.stdout.0", bytes);
        ASSERT_TRUE(logs_->add({id, team, 7, ended_ns_ += kSecond}));
        ASSERT_TRUE(remove_tree(root_ + "/" + id));
        logs_->enforce_limits(mono_now());
    }
    // Returns the first letter of each allocation on the disk.
    std::string left() {
        EXPECT_TRUE(logs_->sweep());
        std::string letters;
        for (const auto& name : list_dir(logs_->root()).value_or(std::vector<std::string>()))
            if (name != "hold") letters += name[0];
        return letters;
    }

    const std::string root_ = "/tmp/drover-retained-" + new_uuid();
    int64_t ended_ns_ = unix_now() - kMinute;
    std::optional<RetainedLogs> logs_;
};

TEST_F(RetainedLogsTest, AFloodDisplacesOnlyItsOwnNamespace) {
    restart();
    add("a", "quiet", 100 << 10);
    for (const char* id : {"b", "c", "d", "e"}) add(id, "loud", 300 << 10);
    EXPECT_EQ(left(), "ade");
    restart({kHour, 1 << 20, 3});
    add("f", "loud");
    EXPECT_EQ(left(), "aef");
}

TEST_F(RetainedLogsTest, AgeCountsFromTheEndAlsoAfterARestart) {
    restart();
    add("a");
    ended_ns_ = unix_now() - 50 * kMinute;
    add("b");
    ASSERT_TRUE(make_dirs(logs_->root() + "/partial-1/alloc"));
    EXPECT_EQ(restart(), (RetainedLogs::Indexes{{"a", 7}, {"b", 7}}));
    EXPECT_EQ(left(), "ab");
    logs_->enforce_limits(mono_now() + 30 * kMinute);
    EXPECT_EQ(left(), "a");
}

TEST_F(RetainedLogsTest, UnlistedLogsGoUnlessARestoreIsPending) {
    restart();
    for (const char* id : {"a", "b", "c"}) add(id);
    logs_->drop_unlisted({{"a", 7}, {"c", 7}, {"d", 7}});
    EXPECT_EQ(left(), "ac");
    ASSERT_TRUE(logs_->hold());
    EXPECT_TRUE(restart().empty());
    logs_->drop_unlisted({{"a", 7}});
    EXPECT_EQ(left(), "ac");
    logs_->drop_unlisted({});
    EXPECT_EQ(left(), "c");
}

TEST_F(RetainedLogsTest, TakesTheNewestRegularLogFilesThatFit) {
    restart();
    write_log("a", "t.stdout.9", 600 << 10);
    write_log("a", "t.stdout.10", 600 << 10);
    const auto dir = write_log("a", "notes", 1);
    ASSERT_EQ(::symlink("notes", (dir + "t.stderr.0").c_str()), 0);
    ASSERT_EQ(::mkfifo((dir + "t.stderr.1").c_str(), 0600), 0);
    ASSERT_TRUE(logs_->add({"a", "default", 7, unix_now()}));
    EXPECT_THAT(list_dir(logs_->root() + "/" + logs_->find("a").value() + "/alloc/logs").value(),
                testing::ElementsAre("t.stdout.10"));
}

}  // namespace
}  // namespace drover::agent
