// SPDX-License-Identifier: Apache-2.0
// Tests plugins as their authors would, with only the SDK's public test header.
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>

#include "drover/testing.h"

namespace {

namespace sdk = drover::sdk;
using sdk::testing::TestHost;

std::string plugin_file(const std::string& name) {
    const char* build = std::getenv("DROVER_BUILD_DIR");
    return std::string(build ? build : "build/release") + "/lib/drover/" + name;
}

// [sample]
// Returns the exit code of a task whose plugin is killed and launched again.
drover::Result<int> exit_code_after_crash(const std::string& plugin) {
    DROVER_TRY(const auto host, TestHost::launch(plugin, {{"enabled", true}}));
    DROVER_TRY(const auto task, host->make_task({{"command", "/bin/false"}}));
    DROVER_TRY(const auto started, host->start_task(task));
    DROVER_CHECK(host->relaunch());
    DROVER_CHECK(host->recover_task(started.handle));
    DROVER_TRY(const auto exit, host->wait_task(task.id));
    return exit.exit_code;
}
// [/sample]

TEST(TestHost, TheManualsSampleWorks) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    EXPECT_EQ(exit_code_after_crash(plugin_file("plugins/drover-driver-raw_exec")).value(), 1);
}

TEST(TestHost, RecoversATaskAfterAKill) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const auto host =
        TestHost::launch(plugin_file("plugins/drover-driver-raw_exec"), {{"enabled", true}}).value();
    EXPECT_EQ(host->fingerprint().value().health, sdk::Health::Healthy);
    const auto task =
        host->make_task({{"command", "/bin/sleep"}, {"args", sdk::Value::List{"3600"}}}).value();
    const auto started = host->start_task(task).value();

    host->kill();
    EXPECT_EQ(host->inspect_task(task.id).error().code(), drover::Code::Unavailable);
    ASSERT_TRUE(host->relaunch());
    EXPECT_EQ(host->list_tasks().value(), std::vector{task.id});
    ASSERT_TRUE(host->recover_task(started.handle));
    EXPECT_EQ(host->inspect_task(task.id).value().state, sdk::TaskState::Running);
    EXPECT_NE(host->take_plugin_stderr().find("task recovered"), std::string::npos);

    ASSERT_TRUE(host->stop_task(task.id, 60'000'000'000, "SIGTERM"));
    EXPECT_EQ(host->wait_task(task.id).value().signal, 15);
    ASSERT_TRUE(host->destroy_task(task.id));
    EXPECT_EQ(host->inspect_task(task.id).error().code(), drover::Code::NotFound);
}

TEST(TestHost, CollectsMoreOutputThanAPipeHolds) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const auto host =
        TestHost::launch(plugin_file("plugins/drover-driver-raw_exec"), {{"enabled", true}}).value();
    const sdk::Value::List args{"-c", "head -c 3000000 /dev/zero; echo oops >&2; exit 3"};
    const auto task = host->make_task({{"command", "/bin/sh"}, {"args", args}}).value();
    ASSERT_TRUE(host->start_task(task));
    EXPECT_EQ(host->wait_task(task.id).value().exit_code, 3);
    EXPECT_EQ(host->task_stdout(task.id).size(), 3'000'000u);
    EXPECT_EQ(host->task_stderr(task.id), "oops\n");
    host->kill();  // the destructor must still remove the task
}

TEST(TestHost, CallsADevicePlugin) {
    char dir[] = "/tmp/drover-device-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    const auto host =
        TestHost::launch(plugin_file("test-plugins/drover-device-faulty"), {{"dir", dir}}).value();
    sdk::DeviceClaim claim;
    claim.alloc_id = "first";
    claim.device_ids = {host->devices().value().at(0).devices.at(0).id};
    EXPECT_EQ(host->prepare_devices(claim).error().retry(), drover::Retry::Yes);
    EXPECT_TRUE(host->prepare_devices(claim));
    EXPECT_TRUE(host->reserve(claim.device_ids));
    EXPECT_TRUE(host->release_devices(claim));
    EXPECT_EQ(::rmdir(dir), 0);
}

TEST(TestHost, ReportsWhyALaunchFails) {
    EXPECT_EQ(TestHost::launch("/no/such/plugin").error().code(), drover::Code::NotFound);
    const auto refused =
        TestHost::launch(plugin_file("plugins/drover-driver-raw_exec"), {{"enabled", "maybe"}});
    EXPECT_NE(refused.error().message().find("enabled"), std::string::npos);
}

TEST(TestHost, RunsTheSuite) {
    sdk::testing::SuiteOptions options;
    options.binary = plugin_file("test-plugins/drover-device-faulty");
    options.config.plugin = sdk::testing::plain_config({});
    options.run = "base/plugin-info";
    const auto report = sdk::testing::run_suite(options).value();
    EXPECT_TRUE(report.passed());
    EXPECT_EQ(report.results.at(0).detail, "faulty_device 0.1.0");
}

}  // namespace
