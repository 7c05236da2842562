// SPDX-License-Identifier: Apache-2.0
// The probe is a script that prints the file at the volume's path, so a test can stage any result.
#include "agent/storage/volumes/volume_monitor.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <future>
#include <random>

#include "base/files.h"
#include "model/volumes.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

class MonitoredVolumes : public testing::Test {
 protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(dir_.data()), nullptr);
        ASSERT_TRUE(write_file(dir_ + "/probe", "#!/bin/sh\nexec cat $2\n", 0700));
        (*node_.mutable_host_volumes())["data"].set_path(dir_ + "/data");
        restart();
    }
    void TearDown() override {
        prober_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }

    void restart(int64_t timeout_ns = kMinute) {
        prober_ = std::make_unique<Prober>(timeout_ns, dir_ + "/probe");
        monitor_ = std::make_unique<VolumeMonitor>(io_, *prober_, dir_, node_, [] {});
    }
    void mount(const std::string& file_system) const {  // "" makes the probe fail
        ASSERT_TRUE(
            write_file(dir_ + "/data", fmt::format(R"({{"file_system": "{}", "errno": 5}})", file_system)));
    }
    std::future<bool> check(const std::string& key) {
        const auto result = std::make_shared<std::promise<bool>>();
        auto future = result->get_future();
        monitor_->check(key, join_path(dir_, key),
                        [result](const auto& probed) { result->set_value(probed.has_value()); });
        return future;
    }
    std::string published_fault(const std::string& key) {
        monitor_->apply(node_);
        return model::volume_fault(node_, key);
    }

    std::string dir_ = "/tmp/drover-volumes-XXXXXX";
    boost::asio::io_context io_;
    model::Node node_;
    std::unique_ptr<Prober> prober_;
    std::unique_ptr<VolumeMonitor> monitor_;
};

TEST_F(MonitoredVolumes, KeepTheirFileSystemIfTheirPathIsSpelledDifferently) {
    mount("disk");
    ASSERT_TRUE(check("data").get());
    (*node_.mutable_host_volumes())["data"].set_path(dir_ + "//data/");
    restart();
    EXPECT_EQ(monitor_->states().at("data").file_system, "disk");
}

TEST(VolumeOperations, SpareAnUnmountedRootAndBindMounts) {
    EXPECT_FALSE(check_volume_root({}, "/v", "id", "the root file system", "xfs 1 at /v"));
    EXPECT_TRUE(check_volume_root({}, "/v", "id", "xfs 1 at /v", "the root file system"));
    const VolumeStates states = {{"bound", {"/mnt", false, "xfs 1[/id/in] at /mnt"}}};
    EXPECT_FALSE(check_contains_no_volume(states, "id", "/v/id"));
    EXPECT_TRUE(check_contains_no_volume(states, "other", "/v/other"));
}

TEST_F(MonitoredVolumes, AreAvailableExactlyOnTheFirstOrAcceptedFileSystem) {
    std::string expected;
    for (uint32_t seed = 0; seed < 100; ++seed) {
        std::mt19937 random(seed);
        const std::string current = std::array{"", "disk", "root"}[random() % 3];
        mount(current);
        if (random() % 4 == 0) {
            restart();
            ASSERT_NE(published_fault("data"), "");
        }
        const bool accepts = random() % 4 == 0;
        if (accepts) {
            ASSERT_EQ(monitor_->accept("data").has_value(), !current.empty());
        }
        if (!current.empty() && (accepts || expected.empty())) expected = current;
        const bool available = !current.empty() && current == expected;
        ASSERT_EQ(check("data").get(), available) << seed;
        ASSERT_EQ(published_fault("data").empty(), available) << seed;
    }
}

TEST_F(MonitoredVolumes, OneThatHangsDelaysNoOther) {
    mount("disk");
    ASSERT_EQ(::mkfifo((dir_ + "/hung").c_str(), 0600), 0);
    const auto hung = check("hung");
    for (int i = 0; i < 500; ++i) check("hung");
    EXPECT_TRUE(check("data").get());
    EXPECT_EQ(hung.wait_for(std::chrono::seconds(0)), std::future_status::timeout);

    restart(50 * kMillisecond);
    EXPECT_FALSE(check("hung").get());
    EXPECT_EQ(published_fault("hung"), dir_ + "/hung: no response within 50ms");
    monitor_->forget("hung");
    EXPECT_EQ(published_fault("hung"), "");
}

}  // namespace
}  // namespace drover::agent
