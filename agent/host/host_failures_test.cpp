// SPDX-License-Identifier: Apache-2.0
// Plugins that are none (scripts that do everything but a proper handshake), wrong and refused
// configurations.
#include "agent/testing/host_fixture.h"
#include "base/log.h"

namespace drover::agent {
namespace {

TEST_F(HostTest, FailuresKeepTheirReasonAndHurtNobodyElse) {
    install_mock();
    install_script("garbage", "echo hello; exec sleep 100\n");
    install_script("exits", "echo 'cannot open /dev/foo' >&2; exit 3\n");
    install_script("old", "echo '1|1|unix|/tmp/x|grpc|'; exec sleep 100\n");
    install_script("nobody", "echo '1|2|unix|/nonexistent/socket|grpc|'; exec sleep 100\n");
    ASSERT_TRUE(write_file(dir_ + "/plugins/noexec",
                           "\x7f"
                           "ELFnot really",
                           0755));
    start_mock();
    const std::map<std::string, std::string> expected = {
        {"garbage", "found \"hello\""},
        {"exits", "exited with code 3 (last output: cannot open /dev/foo)"},
        {"old", "plugin protocol \"1\""},
        {"nobody", "connect to /nonexistent/socket"},
        {"noexec", "Exec format error"}};
    for (const auto& [name, reason] : expected) {
        EXPECT_TRUE(eventually([&, name = name, reason = reason] {
            for (const auto& status : host_->plugins()) {
                if (ends_with(status.file, "/" + name))
                    return status.reason.find(reason) != std::string::npos;
            }
            return false;
        })) << name
            << ": " << host_->plugin_status_json();
    }
    EXPECT_TRUE(start_task(task("t1", {{"run_for", "1ms"}})));
    auto unknown = host_->driver("podman");
    ASSERT_TRUE(eventually([&] {
        unknown = host_->driver("podman");
        return !unknown;
    }));
    EXPECT_EQ(unknown.error().code(), Code::NotFound);
    EXPECT_NE(unknown.error().message().find("mock_driver"), std::string::npos) << unknown.error().message();
}

TEST_F(HostTest, OfTwoAtOneVersionTheLaterFileRunsWhicheverIsUpFirst) {
    for (const char* slow : {"1-mock", "2-mock"}) {
        for (const std::string name : {"1-mock", "2-mock"})
            install_script(name, fmt::format("{}exec {}\n", name == slow ? "sleep 0.3\n" : "", mock_));
        start();
        EXPECT_TRUE(eventually([&] {
            const auto all = host_->plugins();
            return all[0].state == PluginState::Failed && all[1].state == PluginState::Healthy;
        })) << slow << ": " << host_->plugin_status_json();
        EXPECT_NE(host_->plugins()[0].reason.find("provided by " + dir_ + "/plugins/2-mock"), std::string::npos)
            << host_->plugins()[0].reason;
        host_->stop(StopKind::Dev);
        host_.reset();
    }
}

TEST_F(HostTest, SilenceIsATimeout) {
    install_script("silent", "exec sleep 100\n");
    HostLimits limits = quick();
    limits.launch_ns = 200 * kMillisecond;
    start({}, limits);
    EXPECT_TRUE(eventually([&] {
        return only().reason.find("timeout while waiting for plugin to start") != std::string::npos;
    }));
    EXPECT_TRUE(eventually([&] { return only().launches >= 3; }));  // again and again, with backoff
}

TEST_F(HostTest, WhatAScriptStartedEndsWithItsLaunch) {
    install_script("wrapped", fmt::format("sleep 100 & echo $! >> {}/children; wait\n", dir_));
    HostLimits limits = quick();
    limits.launch_ns = 200 * kMillisecond;
    start({}, limits);
    EXPECT_TRUE(eventually([&] { return only().launches >= 3; }));
    host_->stop(StopKind::Dev);
    for (const auto& child : split(trim(read_file(dir_ + "/children").value_or("")), '\n'))
        EXPECT_TRUE(eventually([&] { return !path_exists("/proc/" + child); })) << child;
}

// A script that calls the real plugin without exec: that one answers, and has to go with it.
class WrappedTest : public HostTest {
 protected:
    void SetUp() override {
        HostTest::SetUp();
        install_script("drover-driver-mock", mock_ + "\nexit $?\n");
        start_mock();
        server_ = server();
        ASSERT_GT(server_, 1);
        ASSERT_NE(server_, only().pid);
    }
    pid_t server() {
        const auto record = read_record(dir_ + "/data/client/plugins/drover-driver-mock/record.json");
        return record ? record->peer_pid : 0;
    }
    bool ends(pid_t pid) {
        const bool ended = eventually([&] { return !alive(pid); });
        if (!ended) ::kill(pid, SIGKILL);
        return ended;
    }
    pid_t server_ = 0;
};

TEST_F(WrappedTest, APluginThatHangsIsKilled) {
    ASSERT_EQ(::kill(server_, SIGSTOP), 0);
    EXPECT_TRUE(replaced(1)) << host_->plugin_status_json();
    EXPECT_TRUE(ends(server_));
}

TEST_F(WrappedTest, APluginEndsWithItsScript) {
    kill_only();
    EXPECT_TRUE(replaced(1)) << host_->plugin_status_json();
    EXPECT_TRUE(ends(server_));
}

TEST_F(WrappedTest, ANewHostKillsItAsWell) {
    host_->stop(StopKind::Orderly);
    host_.reset();
    start_mock();
    ASSERT_EQ(server(), server_);
    ASSERT_EQ(::kill(server_, SIGSTOP), 0);  // it cannot answer its Shutdown
    host_->stop(StopKind::Dev);
    EXPECT_TRUE(ends(server_));
}

TEST_F(WrappedTest, ANewHostThatCannotReachItKillsIt) {
    host_->stop(StopKind::Orderly);
    host_.reset();
    const auto record = read_record(dir_ + "/data/client/plugins/drover-driver-mock/record.json");
    ASSERT_TRUE(record);
    ASSERT_EQ(::unlink(record->address.address.c_str()), 0);
    start_mock();
    EXPECT_NE(server(), server_);
    EXPECT_TRUE(ends(server_));
}

TEST_F(HostTest, AWrongConfigIsFinalARefusedOneIsTriedAgain) {
    install_mock();
    start({{"mock", {}, map_of({{"helthy", "yes"}})}});
    ASSERT_TRUE(reaches(PluginState::Failed));
    EXPECT_NE(only().reason.find("healthy"), std::string::npos) << only().reason;
    EXPECT_EQ(only().pid, 0);
    host_->stop(StopKind::Dev);
    start({{"mock", {}, map_of({{"set_config_error", "no such disk"}})}});
    EXPECT_TRUE(eventually(
        [&] { return only().launches >= 2 && only().reason.find("no such disk") != std::string::npos; }));
}

TEST_F(HostTest, ADeniedDriverIsNotUsed) {
    install_mock();
    denylist_ = {"mock_driver"};
    start();
    ASSERT_TRUE(reaches(PluginState::Failed));
    EXPECT_NE(only().reason.find("driver.denylist"), std::string::npos);
    EXPECT_TRUE(eventually([&] { return !host_->driver("mock_driver"); }));  // the state is shown a moment earlier
}

TEST_F(HostTest, ADeniedDriverCausesNoWarning) {
    install_mock();
    denylist_ = {"mock_driver"};
    const auto logged = std::make_shared<std::atomic<int>>(0), warned = std::make_shared<std::atomic<int>>(0);
    const int tap = log::add_tap(log::Level::Info, [logged, warned](std::string_view line) {
        if (line.find("driver.denylist") == std::string_view::npos) return;
        ++(line.find("[INFO]") == std::string_view::npos ? *warned : *logged);
    });
    start();
    EXPECT_TRUE(reaches(PluginState::Failed));
    log::remove_tap(tap);
    EXPECT_EQ(logged->load(), 1);
    EXPECT_EQ(warned->load(), 0);
}

TEST_F(HostTest, SubscribersHearOfHealth) {
    install_mock();
    std::mutex mutex;
    std::vector<DriverStatus> heard;
    start({{"mock", {}, [] {
                auto config = std::make_shared<model::MapValue>();
                (*config->mutable_fields())["healthy"].set_bool_value(false);
                return std::shared_ptr<const model::MapValue>(config);
            }()}});
    Answer<void> settled;
    host_->when_settled(kMinute, [done = settled.done()] { done(Status()); });
    auto subscription = host_->on_driver_change([&](const DriverStatus& status) {
        std::lock_guard lock(mutex);
        heard.push_back(status);
    });
    EXPECT_TRUE(settled.get());
    EXPECT_TRUE(eventually([&] {
        std::lock_guard lock(mutex);
        return !heard.empty() && heard.back().detected && !heard.back().healthy;
    }));
}

}  // namespace
}  // namespace drover::agent
