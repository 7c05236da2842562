// SPDX-License-Identifier: Apache-2.0
// A plugin put in place anew while its tasks run: by an operator's restart, by a reload after its executable
// or its block changed; and what happens when the new one is no good.
#include <atomic>
#include <filesystem>

#include "agent/testing/host_fixture.h"
#include "base/log.h"

namespace drover::agent {
namespace {

class ReplaceTest : public HostTest {
 protected:
    std::string bundled() const { return dir_ + "/plugins/drover-driver-mock"; }
    // As a package manager does it: a new file under the old name.
    void put_mock(const std::string& path) {
        std::filesystem::copy_file(mock_, path + ".new", std::filesystem::copy_options::overwrite_existing);
        ASSERT_EQ(::rename((path + ".new").c_str(), path.c_str()), 0);
    }
    void put_script(const std::string& path, const std::string& body) {
        ASSERT_TRUE(write_file(path + ".new", "#!/bin/sh\n" + body, 0755));
        ASSERT_EQ(::rename((path + ".new").c_str(), path.c_str()), 0);
    }
    Status restart(const std::string& name) {
        Answer<void> answer;
        host_->restart(name, answer.done());
        return answer.get();
    }
    PluginStatus status_of(const std::string& file) {
        for (auto& status : host_->plugins()) {
            if (status.file == file) return status;
        }
        return {};
    }
    sdk::TaskState state_of(const std::string& task) {
        Answer<sdk::TaskStatus> inspected;
        driver_->inspect_task(task, inspected.done());
        auto status = inspected.get();
        return status ? status->state : sdk::TaskState::Unknown;
    }
};

TEST_F(ReplaceTest, ARestartPutsTheNewExecutableInPlaceAndTasksGoOn) {
    put_mock(bundled());
    start_mock();
    auto started = start_task(task("t1", {{"run_for", "1h"}}));
    ASSERT_TRUE(started);
    Answer<sdk::ExitResult> exit;
    auto wait = driver_->wait_task("t1", exit.done());
    const auto before = only();
    const auto build = driver_->status().build;
    EXPECT_FALSE(build.empty());

    put_mock(bundled());
    auto restarted = restart("mock_driver");
    ASSERT_TRUE(restarted) << restarted.error().message();
    const auto after = only();
    EXPECT_EQ(after.state, PluginState::Healthy);
    EXPECT_NE(after.pid, before.pid);
    EXPECT_FALSE(alive(before.pid));
    EXPECT_EQ(after.launches, 2u);
    auto lost = exit.get();  // its runner hears that the instance is gone, not that the task ended
    ASSERT_FALSE(lost);
    EXPECT_TRUE(plugin_lost(lost.error())) << lost.error().message();
    ASSERT_TRUE(replaced(1));
    EXPECT_NE(driver_->status().build, build);
    ASSERT_TRUE(recover(started->handle));
    EXPECT_EQ(state_of("t1"), sdk::TaskState::Running);
    EXPECT_TRUE(eventually([&] { return driver_->status().healthy; }));

    // By the file's name and the short one as well; the executable need not have changed.
    EXPECT_TRUE(restart("drover-driver-mock"));
    EXPECT_TRUE(restart("mock"));
    EXPECT_EQ(only().launches, 4u);
    auto unknown = restart("podman");
    ASSERT_FALSE(unknown);
    EXPECT_EQ(unknown.error().code(), Code::NotFound);
    EXPECT_NE(unknown.error().message().find("mock_driver"), std::string::npos) << unknown.error().message();
}

TEST_F(ReplaceTest, ANewExecutableThatFailsShowsItsReasonUntilAGoodOneIsThere) {
    put_mock(bundled());
    start_mock();
    auto started = start_task(task("t1", {{"run_for", "1h"}}));
    ASSERT_TRUE(started);
    put_script(bundled(), "echo 'no license' >&2; exit 3\n");
    auto failed = restart("mock");
    ASSERT_FALSE(failed);
    EXPECT_NE(failed.error().message().find("exited with code 3 (last output: no license)"),
              std::string::npos)
        << failed.error().message();
    EXPECT_NE(only().reason.find("no license"), std::string::npos) << only().reason;
    EXPECT_TRUE(eventually([&] {
        const auto status = driver_->status();
        return !status.healthy && status.description.find("no license") != std::string::npos;
    })) << driver_->status().description;
    // Nothing is asked of a plugin that is not there: the task's runner only waits.
    Answer<void> stopped;
    driver_->stop_task("t1", kSecond, "", stopped.done());
    EXPECT_TRUE(plugin_down(stopped.get().error()));

    put_mock(bundled());
    ASSERT_TRUE(restart("mock"));
    ASSERT_TRUE(recover(started->handle));
    EXPECT_EQ(state_of("t1"), sdk::TaskState::Running);
    EXPECT_TRUE(eventually([&] { return driver_->status().healthy; }));
}

TEST_F(ReplaceTest, AReloadTouchesOnlyWhatHasChanged) {
    put_mock(bundled());
    ASSERT_TRUE(make_dirs(dir_ + "/extra"));
    start_mock();
    const int first = only().pid;
    host_->reload(dir_ + "/extra", {});
    EXPECT_EQ(only().pid, first);
    put_mock(bundled());
    host_->reload(dir_ + "/extra", {});
    ASSERT_TRUE(replaced(1));
    const int second = only().pid;
    EXPECT_NE(second, first);
    host_->reload(dir_ + "/extra", {{"mock", {"-x"}, nullptr}});  // a changed block
    ASSERT_TRUE(replaced(2));
    EXPECT_NE(only().pid, second);
}

TEST_F(ReplaceTest, AMistakeInABlockIsNotTakenByAPluginThatRuns) {
    put_mock(bundled());
    start_mock();
    const int pid = only().pid;
    const std::vector<PluginBlock> wrong = {{"mock", {}, map_of({{"helthy", "yes"}})}};
    std::atomic<bool> told{false};
    const int tap = log::add_tap(log::Level::Error, [&](std::string_view line) {
        if (line.find("helthy") != std::string_view::npos) told = true;
    });
    host_->reload("", wrong);
    EXPECT_TRUE(eventually([&] { return told.load(); }));
    log::remove_tap(tap);
    EXPECT_EQ(only().pid, pid);
    EXPECT_EQ(only().state, PluginState::Healthy);
    // One that starts with it has no other; what has failed gets another chance.
    put_mock(bundled());
    host_->reload("", wrong);
    ASSERT_TRUE(reaches(PluginState::Failed));
    host_->reload("", {});
    ASSERT_TRUE(reaches(PluginState::Healthy)) << only().reason;
}

TEST_F(ReplaceTest, AReloadAddsAndRemovesPluginsOfOneName) {
    put_mock(bundled());
    start_mock();
    auto started = start_task(task("t1", {{"run_for", "1h"}}));
    ASSERT_TRUE(started);
    const std::string own = dir_ + "/extra/own";
    ASSERT_TRUE(make_dirs(dir_ + "/extra"));
    put_mock(own);
    // Without a block it is not run; with one it replaces the bundled plugin of the same name.
    host_->reload(dir_ + "/extra", {});
    EXPECT_EQ(host_->plugins().size(), 1u);
    host_->reload(dir_ + "/extra", {{"own", {}, nullptr}});
    ASSERT_TRUE(eventually([&] { return status_of(own).state == PluginState::Healthy; }))
        << host_->plugin_status_json();
    ASSERT_TRUE(eventually([&] { return status_of(bundled()).state == PluginState::Failed; }));
    EXPECT_NE(status_of(bundled()).reason.find("is provided by " + own), std::string::npos)
        << status_of(bundled()).reason;
    ASSERT_TRUE(replaced(1));
    ASSERT_TRUE(recover(started->handle));
    const int pid = status_of(own).pid;

    ASSERT_EQ(::unlink(own.c_str()), 0);
    host_->reload(dir_ + "/extra", {{"own", {}, nullptr}});
    EXPECT_TRUE(eventually([&] { return !alive(pid); }));
    ASSERT_TRUE(eventually([&] { return status_of(bundled()).state == PluginState::Healthy; }))
        << host_->plugin_status_json();
    EXPECT_TRUE(eventually([&] { return !path_exists(dir_ + "/data/client/plugins/own"); }));
    EXPECT_EQ(host_->plugins().size(), 1u);
    ASSERT_TRUE(replaced(2));
    ASSERT_TRUE(recover(started->handle));
    EXPECT_EQ(state_of("t1"), sdk::TaskState::Running);
}

// An operator's plugin that calls itself as the bundled one does. It starts only while the file `gate` is there.
class OverrideTest : public ReplaceTest {
 protected:
    void SetUp() override {
        ReplaceTest::SetUp();
        plugin_dir_ = dir_ + "/extra";
        ASSERT_TRUE(make_dirs(plugin_dir_));
        put_mock(bundled());
        put_own();
    }
    void put_own() { put_script(own(), fmt::format("[ -e {} ] || exit 3\nexec {}\n", gate(), mock_)); }
    std::string own() const { return plugin_dir_ + "/own"; }
    std::string gate() const { return dir_ + "/gate"; }

    // It has run t1; the next agent has to launch it anew, and it does not come up.
    void restart_without_own() {
        ASSERT_TRUE(write_file(gate(), ""));
        start_mock(blocks_);
        // Both are launched, and the bundled one may be the first to answer.
        ASSERT_TRUE(eventually([&] { return status_of(own()).state == PluginState::Healthy; }))
            << host_->plugin_status_json();
        auto started = start_task(task("t1", {{"run_for", "1h"}}));
        ASSERT_TRUE(started);
        handle_ = started->handle;
        host_->stop(StopKind::Orderly);
        host_.reset();
        ASSERT_EQ(::unlink(gate().c_str()), 0);
        put_own();
        start(blocks_);
        driver_ = *host_->driver("mock_driver");
        ASSERT_TRUE(eventually([&] {
            const auto status = status_of(bundled());
            return status.state == PluginState::Healthy ||
                   status.reason.find("exited with code 3") != std::string::npos;
        })) << host_->plugin_status_json();
        EXPECT_EQ(status_of(bundled()).state, PluginState::Starting);
        EXPECT_EQ(driver_->status().generation, 0u);  // nobody is offered t1
    }

    const std::vector<PluginBlock> blocks_ = {{"own", {}, nullptr}};
    sdk::TaskHandle handle_;
};

TEST_F(OverrideTest, TheBundledPluginLeavesItsTasksAlone) {
    ASSERT_NO_FATAL_FAILURE(restart_without_own());
    auto restarted = restart(bundled().substr(bundled().rfind('/') + 1));
    ASSERT_FALSE(restarted);
    EXPECT_NE(restarted.error().message().find("is waiting for " + own()), std::string::npos)
        << restarted.error().message();
    ASSERT_TRUE(write_file(gate(), ""));
    ASSERT_TRUE(eventually([&] { return status_of(own()).state == PluginState::Healthy; }))
        << host_->plugin_status_json();
    ASSERT_TRUE(replaced(0));
    EXPECT_TRUE(recover(handle_));
    EXPECT_TRUE(eventually([&] { return status_of(bundled()).state == PluginState::Failed; }));
    EXPECT_EQ(driver_->status().generation, 1u);
}

TEST_F(OverrideTest, TheBundledPluginIsUsedOnceItIsGone) {
    ASSERT_NO_FATAL_FAILURE(restart_without_own());
    host_->reload("", {});
    ASSERT_TRUE(eventually([&] { return status_of(bundled()).state == PluginState::Healthy; }))
        << host_->plugin_status_json();
    EXPECT_TRUE(replaced(0));
}

TEST_F(OverrideTest, OneThatNeverToldItsNameHoldsUpNobody) {
    start_mock(blocks_);
    EXPECT_EQ(status_of(bundled()).state, PluginState::Healthy);
    EXPECT_NE(status_of(own()).state, PluginState::Healthy);
}

TEST_F(ReplaceTest, ADriverWithoutAPluginIsUndetectedAndUnknown) {
    put_mock(bundled());
    start_mock();
    ASSERT_TRUE(eventually([&] { return driver_->status().healthy; }));
    const int pid = only().pid;
    ASSERT_EQ(::unlink(bundled().c_str()), 0);
    host_->reload("", {});
    EXPECT_TRUE(eventually([&] { return !alive(pid); }));
    EXPECT_TRUE(eventually([&] { return !driver_->status().detected; }));
    EXPECT_TRUE(driver_->status().attributes.empty());
    EXPECT_TRUE(eventually([&] { return !host_->driver("mock_driver"); }));
    auto gone = host_->driver("mock_driver");
    ASSERT_FALSE(gone);
    EXPECT_EQ(gone.error().code(), Code::NotFound);
    put_mock(bundled());
    host_->reload("", {});
    ASSERT_TRUE(eventually([&] { return driver_->status().generation == 2; })) << host_->plugin_status_json();
    EXPECT_TRUE(host_->driver("mock_driver"));
}

TEST_F(ReplaceTest, TwoRestartsAtOnceEndInOneInstance) {
    put_mock(bundled());
    start_mock();
    Answer<void> first, second;
    auto resume = pause_io();
    host_->restart("mock", first.done());
    host_->restart("mock", second.done());
    resume.set_value();
    auto overtaken = first.get();
    ASSERT_FALSE(overtaken);
    EXPECT_EQ(overtaken.error().code(), Code::Aborted);
    ASSERT_TRUE(second.get());
    EXPECT_EQ(only().state, PluginState::Healthy);
    EXPECT_TRUE(alive(only().pid));
}

TEST_F(ReplaceTest, AStopDuringARestartLeavesNothing) {
    put_mock(bundled());
    start_mock();
    const int pid = only().pid;
    ASSERT_EQ(::kill(pid, SIGSTOP), 0);  // it cannot answer its Shutdown
    Answer<void> restarted;
    host_->restart("mock", restarted.done());
    ASSERT_TRUE(reaches(PluginState::Starting));
    host_->stop(StopKind::Dev);
    EXPECT_FALSE(restarted.get());
    EXPECT_TRUE(eventually([&] { return !alive(pid); }));
}

}  // namespace
}  // namespace drover::agent
