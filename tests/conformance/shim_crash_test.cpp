// SPDX-License-Identifier: Apache-2.0
// Goal: wherever in a task's life its shim is killed, the plugin's host is told the truth in words that name
// the cause, and nothing is left. Method: the shim's failpoints (plugin-sdk/shim/failpoint.h), one after the
// other; the fixture looks for what was left after each. The plugin lives: process_crash_test.cpp kills it,
// too.
#include <atomic>

#include "tests/conformance/driver_fixture.h"

namespace drover::conformance {
namespace {

class ShimCrash : public DriverTest {
 protected:
    bool exec() const { return GetParam().isolated; }
    // A plugin whose next shim to get to `name` dies there.
    void arm(const std::string& name) {
        SCOPED_TRACE(name);
        failpoint_ = name;
        ASSERT_OK(write_file(failpoint_file(), ""));
        launch();
    }
    static int64_t field(pid_t pid, const char* file, const std::string& name) {
        for (const std::string& line : split(read_file(fmt::format("/proc/{}/{}", pid, file)).value_or(""), '\n'))
            if (starts_with(line, name)) return std::strtoll(line.c_str() + name.size(), nullptr, 10);
        return INT64_MAX;
    }
    bool hit() const { return !path_exists(failpoint_file()); }
    std::string shared() const { return exec() ? "/alloc" : alloc_ + "/alloc"; }
    void destroyed(const sdk::TaskConfig& config) {
        ASSERT_OK(plugin_->destroy_task(config.id, true));
        EXPECT_TRUE(eventually([&] { return shims_of(config).empty(); })) << "a shim is left";
        EXPECT_EQ(group_size(config), 0u);
    }
};

TEST_P(ShimCrash, BeforeItToldOfItsStartFailsTheStartAndAnotherMaySucceed) {
    std::vector<std::string> names = {"begun",  "locked",       "spec_read", "listening", "prepared",
                                      "cloned", "started", "running"};
    if (exec()) names.insert(names.end(), {"launcher_gone", "task_found", "memory_limited", "task_recorded"});
    for (const std::string& name : names) {
        SCOPED_TRACE(name);
        arm(name);
        ASSERT_FALSE(HasFatalFailure());
        sdk::TaskConfig config = shell("echo up; sleep 3600");
        auto started = plugin_->start_task(config);
        ASSERT_FALSE(started);
        EXPECT_TRUE(hit());
        EXPECT_EQ(started.error().retry(), Retry::Yes) << "another start may well succeed";
        EXPECT_NE(started.error().message().find("the shim closed the connection"), std::string::npos)
            << started.error().message();
        EXPECT_EQ(plugin_->inspect_task(config.id).error().code(), Code::NotFound);
        EXPECT_EQ(group_size(config), 0u);
        EXPECT_TRUE(eventually([&] { return shims_of(config).empty(); })) << "a shim is left";
        ASSERT_OK(plugin_->start_task(config));
        ASSERT_TRUE(says("up"));
        destroyed(config);
    }
}

TEST_P(ShimCrash, WhileTheTaskRunsIsMendedUnseen) {
    for (const std::string name : {"told", "adopting", "adopted"}) {
        SCOPED_TRACE(name);
        arm(name);
        ASSERT_FALSE(HasFatalFailure());
        sdk::TaskConfig config = shell("echo up; sleep 3600");
        ASSERT_OK(plugin_->start_task(config));
        ASSERT_TRUE(says("up"));
        const pid_t pid = task_pid(config.id);
        if (name != "told") {
            ASSERT_TRUE(kill_shim(config));
        }
        EXPECT_TRUE(eventually([&] { return hit(); }));
        std::vector<pid_t> shims;
        ASSERT_TRUE(eventually([&] {  // the one that was hit may take a moment to die, the next one to come
            shims = shims_of(config);
            ::usleep(100'000);
            return shims.size() == 1 && shims_of(config) == shims;
        }));
        EXPECT_EQ(task_pid(config.id), pid);
        EXPECT_TRUE(alive(pid));
        EXPECT_LE(field(shims[0], "smaps_rollup", "Pss:"), 1024) << "KB: the promise for each task";
        EXPECT_EQ(field(shims[0], "status", "Threads:"), 1);
        ASSERT_OK(plugin_->stop_task(config.id, 0, ""));
        EXPECT_FALSE(alive(pid));
        destroyed(config);
    }
}

TEST_P(ShimCrash, WhileItStopsItsTaskStillEndsAllOfIt) {
    std::vector<std::string> names = {"stop_asked", "stop_due", "killed"};
    if (cgroup::mounted().version == cgroup::Version::V1) names.push_back("frozen");
    for (const std::string& name : names) {
        SCOPED_TRACE(name);
        arm(name);
        ASSERT_FALSE(HasFatalFailure());
        sdk::TaskConfig config = shell("trap '' INT TERM; setsid sleep 3600 & echo up; sleep 3600; sleep 3600");
        ASSERT_OK(plugin_->start_task(config));
        ASSERT_TRUE(says("up"));
        ASSERT_TRUE(eventually([&] { return group_size(config) >= 3; }));
        ASSERT_OK(plugin_->stop_task(config.id, 50 * kMillisecond, "SIGTERM"));
        EXPECT_TRUE(hit());
        EXPECT_TRUE(eventually([&] { return group_size(config) == 0; }));
        auto exit = plugin_->wait_task(config.id, 20 * kSecond);
        ASSERT_OK(exit);
        EXPECT_TRUE(exit->signal == SIGKILL || (exit->exit_code == -1 && !exit->error.empty())) << exit->exit_code;
        EXPECT_FALSE(exit->oom_killed);
        destroyed(config);
    }
}

TEST_P(ShimCrash, WhileItTellsTheEndTellsTheTruth) {
    for (const std::string name : {"end_seen", "exit_written", "tree_killed", "answered", "leaving"}) {
        SCOPED_TRACE(name);
        arm(name);
        ASSERT_FALSE(HasFatalFailure());
        // Leaves somebody behind, too.
        const std::string go = alloc_ + "/alloc/go-" + name;
        sdk::TaskConfig config = shell("setsid sleep 3600 & echo up; while [ ! -e " + shared() + "/go-" + name +
                                       " ]; do sleep 0.02; done; exit 9");
        ASSERT_OK(plugin_->start_task(config));
        ASSERT_TRUE(says("up"));
        ASSERT_OK(write_file(go, "", 0644));
        auto exit = plugin_->wait_task(config.id, 20 * kSecond);
        ASSERT_OK(exit);
        EXPECT_TRUE(eventually([&] { return hit(); }));
        // Until the record was written, only the kernel knows; where it does not tell, nobody claims to know.
        const bool recorded = name != "end_seen";
        EXPECT_TRUE(exit->exit_code == 9 || (!recorded && exit->exit_code == -1 && !exit->error.empty()))
            << exit->exit_code << exit->error;
        EXPECT_TRUE(eventually([&] { return group_size(config) == 0; })) << "what the task left still runs";
        destroyed(config);
    }
}

INSTANTIATE_TEST_SUITE_P(Drivers, ShimCrash, ::testing::Values(kRawExec, kExec),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace drover::conformance
