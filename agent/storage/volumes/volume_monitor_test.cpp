// SPDX-License-Identifier: Apache-2.0
// The probe is a script that prints the file at the volume's path, so a test can stage any result.
#include "agent/storage/volumes/volume_monitor.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <future>
#include <random>

#include "agent/probe/testing/scripted_probe.h"
#include "base/files.h"
#include "model/node_conditions.h"
#include "model/volumes.h"
#include "proto/agent/config.pb.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

class MonitoredVolumes : public testing::Test {
 protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(dir_.data()), nullptr);
        ASSERT_TRUE(write_file(dir_ + "/probe", scripted_probe("cat $2"), 0700));
        client_.add_host_volume()->set_name("data");
        data().set_path(dir_ + "/data");
        restart();
    }
    void TearDown() override {
        prober_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }

    void restart(int64_t timeout_ns = kMinute) {
        prober_ = std::make_unique<Prober>(timeout_ns, dir_ + "/probe");
        monitor_ = std::make_unique<VolumeMonitor>(io_, *prober_, dir_, "node", client_, [] {});
    }
    agentconfig::HostVolume& data() { return *client_.mutable_host_volume(0); }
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
    bool is_replaced(const std::string& key) {
        monitor_->apply(node_);
        return std::ranges::any_of(model::conditions_of(node_), [&](const model::NodeCondition& one) {
            return one.kind == model::ConditionKind::VolumeReplaced && one.subject == key;
        });
    }

    std::string dir_ = "/tmp/drover-volumes-XXXXXX";
    boost::asio::io_context io_;
    agentconfig::Client client_;
    model::Node node_;
    std::unique_ptr<Prober> prober_;
    std::unique_ptr<VolumeMonitor> monitor_;
};

TEST_F(MonitoredVolumes, KeepTheirFileSystemIfTheirPathIsSpelledDifferently) {
    mount("disk");
    ASSERT_TRUE(check("data").get());
    data().set_path(dir_ + "//data/");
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

TEST_F(MonitoredVolumes, TakeANewFileSystemWithAWarningUntilTheyArePinned) {
    mount("ext4 1 at /v");
    ASSERT_TRUE(check("data").get());
    EXPECT_FALSE(is_replaced("data"));
    mount("xfs 2 at /v");
    restart();
    EXPECT_TRUE(check("data").get());
    restart();
    EXPECT_TRUE(is_replaced("data"));
    ASSERT_TRUE(monitor_->accept("data"));
    EXPECT_FALSE(is_replaced("data"));

    monitor_->pin("data");
    monitor_->save();
    mount("xfs 3 at /v");
    restart();
    EXPECT_FALSE(check("data").get());
}

TEST_F(MonitoredVolumes, TakeANewFileSystemAsTheirSettingSays) {
    mount("ext4 1 at /v");
    ASSERT_TRUE(check("data").get());
    mount("ext4 2 at /v");
    data().set_accept_new_file_system(false);
    restart();
    EXPECT_FALSE(check("data").get());

    monitor_->pin("data");
    monitor_->save();
    data().set_accept_new_file_system(true);
    restart();
    EXPECT_TRUE(check("data").get());
    mount("the root file system");
    EXPECT_FALSE(check("data").get());
}

TEST_F(MonitoredVolumes, OfAReleasedVersionCountAsPinnedUntilAFileSystemIsAccepted) {
    ASSERT_TRUE(write_file(
        dir_ + "/volume-file-systems.json",
        fmt::format(R"({{"data": {{"path": "{}/data", "static": true, "file_system": "ext4 1 at /v"}}}})",
                    dir_)));
    restart();
    mount("ext4 1 at /v");
    ASSERT_TRUE(monitor_->accept("data"));
    restart();
    mount("ext4 2 at /v");
    EXPECT_FALSE(check("data").get());
    ASSERT_TRUE(monitor_->accept("data"));
    mount("ext4 3 at /v");
    EXPECT_TRUE(check("data").get());
}

TEST(ReplacedVolumes, AreRefusedOnABareMountPointOrIfDynamic) {
    const auto allows = [](const char* expected, const char* found, bool is_static = true) {
        return judge_volume("v", {"/a/v", is_static, expected}, ProbedVolume{"/a/v", found}, "n").empty();
    };
    EXPECT_TRUE(allows("ext4 1[/x] at /a/v", "ext4 2[/x] at /a/v"));
    EXPECT_FALSE(allows("ext4 1 at /a/v", "ext4 2 at /a/v", false));
    for (const char* bare :
         {"the root file system", "ext4 2 at /a", "ext4 2[/a/v] at /a/v", "autofs at /a/v"})
        EXPECT_FALSE(allows("ext4 1 at /a/v", bare)) << bare;
    for (const char* covering : {"autofs at /a/v", "nfs files:/v at /a/v"})
        EXPECT_FALSE(allows(covering, "ext4 2 at /a/v")) << covering;
}

TEST(ReplacedVolumes, AreReportedForADay) {
    VolumeState state{"/v", true, "ext4 1 at /v"};
    const ProbedVolume probed{"/v", "ext4 2 at /v"};
    EXPECT_TRUE(note_probe(state, probed, kHour));
    EXPECT_FALSE(note_probe(state, probed, 24 * kHour));
    EXPECT_EQ(state.replaced_at_ns, kHour);
    EXPECT_TRUE(note_probe(state, probed, 25 * kHour));
    EXPECT_EQ(state.replaced_at_ns, 0);
}

TEST_F(MonitoredVolumes, UnderAutofsAreUnavailableWhileNoEarlierMountWorks) {
    // The file named like the command has the result, and "volume-tried" that of a probe with automounts.
    const auto command =
        fmt::format("cd {}; [ $1$3 = volume/home/bob ] && exec cat volume-tried; cat $1", dir_);
    ASSERT_TRUE(write_file(dir_ + "/probe", scripted_probe(command), 0700));
    const auto stage = [this](const char* file, const char* fields) {
        ASSERT_TRUE(
            write_file(join_path(dir_, file), fmt::format(R"({{"file_system": "autofs", {}}})", fields)));
    };
    const auto start_fails = [&](const char* fields) {
        stage("directories", fields);
        const auto result = std::make_shared<std::promise<bool>>();
        auto future = result->get_future();
        monitor_->check_directories("data", {"/home", {"alice"}, {2001, 100}},
                                    [result](const auto& fault) { result->set_value(fault.has_value()); });
        return future.get();
    };
    stage("volume", R"("automounted": ["/home/bob"])");
    ASSERT_TRUE(check("data").get());
    restart();
    stage("volume", R"("automounted": [])");
    stage("volume-tried", R"("automounts_fail": true)");
    EXPECT_FALSE(start_fails(R"("path": "")"));
    EXPECT_TRUE(start_fails(R"("path": "/home/alice", "map_responds": true)"));
    EXPECT_TRUE(check("data").get());

    EXPECT_TRUE(start_fails(R"("path": "/home/alice")"));
    EXPECT_FALSE(check("data").get());
    EXPECT_TRUE(published_fault("data").starts_with("autofs can no longer mount /home/bob."));
    stage("volume-tried", R"("automounted": ["/home/bob"])");
    EXPECT_TRUE(check("data").get());
    stage("volume-tried", R"("automounts_fail": true)");
    EXPECT_TRUE(check("data").get());  // an idle mount is left to expire

    EXPECT_TRUE(start_fails(R"("path": "/home/alice")"));
    EXPECT_FALSE(check("data").get());
    ASSERT_TRUE(monitor_->accept("data"));
    EXPECT_TRUE(start_fails(R"("path": "/home/alice")"));
    EXPECT_TRUE(check("data").get());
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
