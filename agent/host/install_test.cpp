// SPDX-License-Identifier: Apache-2.0
// The checks, the trial and the rollback of `plugin install`, with real plugin processes.
#include <gmock/gmock.h>

#include "agent/host/install_plan.h"
#include "agent/testing/host_fixture.h"

namespace drover::agent {
namespace {

using ::testing::HasSubstr;

std::string failure_of(const Result<InstallOutcome>& outcome) {
    return outcome ? "no error" : outcome.error().message();
}

class InstallTest : public HostTest {
 protected:
    void SetUp() override {
        HostTest::SetUp();
        plugin_dir_ = dir_ + "/extra";
        file_ = plugin_dir_ + "/drover-driver-mock_driver";
    }

    // `prelude` runs before the mock driver, and makes the file a version of its own.
    std::string script(const std::string& prelude) const {
        return fmt::format("#!/bin/sh\n{}\nexec {}\n", prelude, mock_);
    }
    Result<InstallOutcome> install(const std::string& content, std::vector<PluginBlock> blocks = {},
                                   const std::string& sha256 = "") {
        DROVER_TRY(auto directory, PluginDirectory::lock(plugin_dir_, nullptr));
        DROVER_CHECK(make_dirs(directory.staged("")));
        DROVER_CHECK(write_file(directory.staged("download"), content, 0755));
        const InstallRequest request{"download", sha256.empty() ? hash_text(content) : sha256, "test"};
        auto outcome = host_->install(directory, request, std::move(blocks), cancelled_);
        DROVER_CHECK(directory.release());
        return outcome;
    }
    static std::vector<PluginBlock> block_with(const std::string& key, const model::Value& value) {
        auto config = std::make_shared<model::MapValue>();
        (*config->mutable_fields())[key] = value;
        return {{"mock_driver", {}, config}};
    }

    // Installs version 1, and starts a task that is recovered as a task runner would do it.
    void run_first_version(HostLimits limits = quick()) {
        start({}, limits);
        ASSERT_EQ(failure_of(install(script("# 1"))), "no error");
        driver_ = host_->driver("mock_driver").value();
        handle_ = start_task(task("t1", {{"run_for", "1h"}})).value().handle;
        runner_ =
            driver_->on_connected([driver = driver_, handle = handle_, lost = lost_](uint64_t generation) {
                if (generation == 1) return;
                driver->recover_task(handle, [lost](const Status& status) {
                    if (!status && !plugin_lost(status.error())) *lost = true;
                });
            });
    }
    bool holds_task() {
        Answer<sdk::TaskStatus> inspected;
        driver_->inspect_task("t1", inspected.done());
        return inspected.get().has_value();
    }
    void expect_first_version() {
        EXPECT_EQ(read_file(file_).value(), script("# 1"));
        EXPECT_EQ(list_pins(plugin_dir_).at(0).sha256, hash_text(script("# 1")));
        EXPECT_TRUE(eventually([&] { return holds_task() && driver_->status().healthy; }));
        EXPECT_FALSE(*lost_);
    }

    std::string file_;
    sdk::TaskHandle handle_;
    std::atomic<bool> cancelled_ = false;
    const std::shared_ptr<std::atomic<bool>> lost_ = std::make_shared<std::atomic<bool>>(false);
    std::unique_ptr<OpenCall> runner_;
};

TEST_F(InstallTest, AnUpgradeRecoversTheTasksAndSurvivesAReload) {
    ASSERT_NO_FATAL_FAILURE(run_first_version());
    const auto outcome = install(script("# 2"));
    ASSERT_TRUE(outcome) << failure_of(outcome);
    EXPECT_EQ(outcome->recovered_tasks, 1u);
    EXPECT_EQ(outcome->replaced_version, "0.1.0");
    EXPECT_EQ(outcome->block_label, "mock_driver");
    EXPECT_TRUE(holds_task());
    host_->reload(plugin_dir_, {});
    EXPECT_EQ(only().file, file_);
    model::Node node;
    host_->apply_versions(node);
    EXPECT_EQ(node.attributes().at("plugins.driver.mock_driver.version"), "0.1.0");

    ASSERT_TRUE(remove_tree(file_));
    host_->reload(plugin_dir_, {});
    host_->apply_versions(node);
    EXPECT_TRUE(node.attributes().empty());
}

TEST_F(InstallTest, AFailedCheckLeavesTheRunningProcessAlone) {
    ASSERT_NO_FATAL_FAILURE(run_first_version());
    const int pid = only().pid;
    EXPECT_THAT(failure_of(install(script("touch " + dir_ + "/ran"), {}, hash_text("other"))),
                HasSubstr("checksum mismatch"));
    EXPECT_FALSE(path_exists(dir_ + "/ran"));
    EXPECT_THAT(failure_of(install("PK\3\4")), HasSubstr("unpack it first"));
    EXPECT_THAT(failure_of(install("#!/no/python\n")), HasSubstr("interpreter"));
    EXPECT_THAT(failure_of(install(script("echo no license >&2; exit 3"))), HasSubstr("no license"));
    EXPECT_THAT(failure_of(install(script("echo hello; sleep 1000"))), HasSubstr("hello"));
    EXPECT_THAT(failure_of(install(script("# 2"), {{"mock_driver", {}, map_of({{"helthy", "yes"}})}})),
                HasSubstr("helthy"));
    EXPECT_EQ(only().pid, pid);
    expect_first_version();
}

TEST_F(InstallTest, APluginThatLosesATaskIsRolledBackBeforeTheRunnerLearnsOfIt) {
    ASSERT_NO_FATAL_FAILURE(run_first_version());
    model::Value faults;
    faults.mutable_list_value()->add_values()->set_string_value("recovers_nothing");
    EXPECT_THAT(failure_of(install(script("# 2"), block_with("faults", faults))),
                HasSubstr("cannot recover task t1: "));
    expect_first_version();
}

TEST_F(InstallTest, APluginThatCannotWaitForATaskIsRolledBackBeforeTheRunnerLearnsOfIt) {
    ASSERT_NO_FATAL_FAILURE(run_first_version());
    Answer<sdk::ExitResult> waited;
    const auto wait = std::make_shared<std::unique_ptr<OpenCall>>();
    const auto waiter = driver_->on_connected(
        [driver = driver_, wait, handle = handle_, done = waited.done()](uint64_t generation) {
            if (generation != 2) return;
            driver->recover_task(handle, [=](const Status&) { *wait = driver->wait_task("t1", done); });
        });
    model::Value faults;
    faults.mutable_list_value()->add_values()->set_string_value("fails_waits");
    ASSERT_THAT(failure_of(install(script("# 2"), block_with("faults", faults))),
                HasSubstr("task t1: WaitTask failed: "));
    EXPECT_TRUE(plugin_lost(waited.get().error()));
    expect_first_version();
}

TEST_F(InstallTest, APluginThatDoesNotBecomeReadyIsRolledBack) {
    auto limits = quick();
    limits.connect_wait_ns = 3 * kSecond;
    ASSERT_NO_FATAL_FAILURE(run_first_version(limits));
    EXPECT_THAT(
        failure_of(install(script("# 2"), {{"mock_driver", {}, map_of({{"set_config_error", "no GPU"}})}})),
        HasSubstr("no GPU"));
    expect_first_version();
    model::Value no;
    no.set_bool_value(false);
    EXPECT_THAT(failure_of(install(script("# 2"), block_with("healthy", no))),
                HasSubstr("not ready after 3s"));
    expect_first_version();
}

TEST_F(InstallTest, StartsWaitForTheVerdictAndAStoppingAgentRollsBack) {
    ASSERT_NO_FATAL_FAILURE(run_first_version());
    const auto second = task("t2", {{"run_for", "1h"}});
    model::Value no;
    no.set_bool_value(false);
    auto installing =
        std::async(std::launch::async, [&] { return install(script("# 2"), block_with("healthy", no)); });
    ASSERT_TRUE(replaced(1));
    std::promise<uint64_t> started_in;
    driver_->start_task(second, [&](const auto&) { started_in.set_value(driver_->status().generation); });
    ASSERT_TRUE(eventually([&] { return !driver_->status().healthy; }));
    cancelled_ = true;
    EXPECT_FALSE(installing.get());
    EXPECT_EQ(started_in.get_future().get(), 3u);
    expect_first_version();
}

TEST_F(InstallTest, AFailedFirstInstallationLeavesNoPlugin) {
    start();
    EXPECT_FALSE(install(script(""), {{"mock_driver", {}, map_of({{"set_config_error", "no GPU"}})}}));
    EXPECT_TRUE(host_->plugins().empty());
    EXPECT_FALSE(path_exists(plugin_dir_));
}

TEST_F(InstallTest, ADevicePluginIsInstalledToo) {
    start();
    const auto outcome = install(replace_all(script(""), "drover-driver-mock", "drover-device-mock"));
    ASSERT_TRUE(outcome) << failure_of(outcome);
    EXPECT_EQ(only().type, "device");
    EXPECT_EQ(only().file, plugin_dir_ + "/drover-device-" + outcome->pin.name);
}

TEST_F(InstallTest, AFileThatWasReplacedByHandIsNotRun) {
    ASSERT_NO_FATAL_FAILURE(run_first_version());
    ASSERT_TRUE(write_file_durable(file_, script("touch " + dir_ + "/ran"), 0755));
    kill_only();
    ASSERT_TRUE(eventually([&] { return only().reason.find("checksum mismatch") != std::string::npos; }));
    EXPECT_THAT(only().reason, HasSubstr("remove " + pin_path(file_)));
    EXPECT_FALSE(path_exists(dir_ + "/ran"));
    ASSERT_EQ(failure_of(install(script("# 1"))), "no error");
    expect_first_version();
}

TEST_F(InstallTest, TheNewFileTakesThePlaceOfThePluginThatItUpgrades) {
    PluginHostOptions options;
    options.plugin_dir = plugin_dir_;
    std::vector<PluginStatus> known;
    const auto chosen = [&](const std::string& name, const std::string& source) {
        const auto file = choose_plugin_file(options, known, "driver", name, source);
        return file ? *file : file.error().message();
    };
    EXPECT_EQ(chosen("podman", "podman_1.2_amd64"), "drover-driver-podman");
    EXPECT_THAT(chosen("../podman", "plugin"), HasSubstr("expected letters"));
    options.blocks = {{"nomad-driver-podman", {}, nullptr}};
    EXPECT_EQ(chosen("podman", "podman_1.2_amd64"), "nomad-driver-podman");
    ASSERT_TRUE(make_dirs(plugin_dir_));
    ASSERT_TRUE(write_file(plugin_dir_ + "/podman", ""));
    EXPECT_EQ(chosen("podman", "podman_1.2_amd64"), "podman");

    ASSERT_TRUE(write_file(plugin_dir_ + "/own", ""));
    known.emplace_back().file = plugin_dir_ + "/own";
    known[0].name = "podman";
    known[0].type = "driver";
    EXPECT_EQ(chosen("podman", "podman_1.2_amd64"), "own");
    EXPECT_THAT(chosen("lxc", "own"), HasSubstr("which is the driver plugin \"podman\""));
}

}  // namespace
}  // namespace drover::agent
