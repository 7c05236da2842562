// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/schedule.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

class BackupScheduleTest : public ::testing::Test {
 protected:
    void restart(const std::string& data_dir = "data", const std::string& passphrase_file = "") {
        server_.reset();
        server_ = testing::start(testing::options(join_path(dir_.path, data_dir), [&](auto& config) {
            auto& backup = *config.mutable_server()->mutable_backup();
            backup.set_directory(backups_);
            backup.set_interval(10 * kMinute);
            backup.set_retain(2);
            backup.set_passphrase_file(passphrase_file);
        }));
    }
    std::vector<std::string> files() const { return list_dir(backups_).value(); }
    int age_minutes() const {
        cluster::MetricsRequest request;
        request.set_server(true);
        const auto metrics =
            testing::ask<cluster::MetricsResponse>(server_->port(), "Cluster.Metrics", request);
        for (const auto& gauge : metrics.gauges())
            if (gauge.name() == "nomad.backup.age_seconds") return static_cast<int>(gauge.value() / 60);
        return -1;
    }

    const testing::TempDir dir_;
    const std::string backups_ = dir_.path + "/backups";
    std::unique_ptr<Server> server_;
};

TEST_F(BackupScheduleTest, KeepsTheNewestFilesAndItsScheduleAcrossARestart) {
    restart();
    testing::advance(15 * kMinute);
    const auto before = files();
    ASSERT_EQ(before.size(), 2u);
    restart();
    testing::advance(kMinute);
    EXPECT_EQ(files(), before);
    EXPECT_EQ(age_minutes(), 5);
    testing::advance(5 * kMinute);
    ASSERT_EQ(files().size(), 2u);
    EXPECT_EQ(files()[0], before[1]);
    EXPECT_EQ(age_minutes(), 0);
}

TEST_F(BackupScheduleTest, FailuresRemoveNothingAndShowInTheAge) {
    restart();
    testing::advance(15 * kMinute);
    const auto before = files();
    restart("data", dir_.path + "/passphrase");
    testing::advance(10 * kMinute);
    EXPECT_EQ(files(), before);
    EXPECT_EQ(age_minutes(), 14);
    ASSERT_TRUE(write_file(dir_.path + "/passphrase", "three plain words"));
    testing::advance(kMinute);
    EXPECT_NE(files(), before);
}

TEST_F(BackupScheduleTest, ANewClusterKeepsTheBackupsOfTheLostOne) {
    restart();
    testing::advance(15 * kMinute);
    const auto before = files();
    restart("empty");
    testing::advance(35 * kMinute);
    EXPECT_EQ(files().size(), 4u);
    EXPECT_TRUE(std::ranges::includes(files(), before));
}

}  // namespace
}  // namespace drover::server
