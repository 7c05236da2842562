// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/root_guard.h"

#include <gtest/gtest.h>

namespace drover::sdk {
namespace {

class RootGuardTest : public ::testing::Test {
 protected:
    RootGuardTest() {
        task_.isolation = Isolation::Baseline;
        task_.env = {{"PATH", "/bin"}, {"GOMAXPROCS", "1"}, {"LD_PRELOAD", "/local/x.so"}};
        for (int i = 0; i < 20; ++i) task_.env[fmt::format("NOMAD_{}", i)] = "value";
        for (const auto& [name, value] : task_.env) job_env_.push_back(fmt::format("{}={}", name, value));
    }

    bool starts(std::vector<std::string> env, std::optional<ProcessUser> user = {}, uid_t plugin = 0) const {
        ProcessSpec spec;
        spec.env = std::move(env);
        spec.user = std::move(user);
        return RootGuard(task_, plugin).check_start(spec).has_value();
    }

    bool executes(const std::string& command, std::vector<std::string> args,
                  std::vector<std::string> env = {}, std::optional<ProcessUser> user = {}) const {
        ExecProgram program;
        program.command = command;
        program.args = std::move(args);
        program.env = std::move(env);
        program.user = std::move(user);
        return RootGuard(task_, 0).check_exec(program, {{"id", "-u"}}).has_value();
    }

    TaskConfig task_;
    std::vector<std::string> job_env_;
    const ProcessUser root_{}, regular_{1000, 1000, {}};
};

TEST_F(RootGuardTest, RefusesTheJobsEnvironmentOnlyForRootAtAnIsolatedLevel) {
    EXPECT_FALSE(starts(job_env_));
    EXPECT_FALSE(starts(job_env_, root_));
    EXPECT_TRUE(starts(job_env_, regular_));
    EXPECT_TRUE(starts(job_env_, {}, regular_.uid));
    task_.isolation = Isolation::Privileged;
    EXPECT_TRUE(starts(job_env_));
}

TEST_F(RootGuardTest, RefusesAFilteredCopyAndAnyLoaderVariable) {
    std::erase(job_env_, "LD_PRELOAD=/local/x.so");
    for (int i = 0; i < 100; ++i) task_.env[fmt::format("LD_{}", i)] = "dropped by the driver";
    EXPECT_FALSE(starts(job_env_));
    EXPECT_FALSE(starts({"LD_PRELOAD=/local/x.so"}));
}

TEST_F(RootGuardTest, AllowsARuntimesOwnSettingsAndRenamedVariables) {
    EXPECT_TRUE(starts({"PATH=/bin", "GOMAXPROCS=1", "LD_PRELOAD=/usr/lib/own.so"}));
    for (auto& entry : job_env_) entry.insert(0, "TASK_");
    EXPECT_TRUE(starts(job_env_));
}

TEST_F(RootGuardTest, AllowsThePluginsOwnEnvironmentWhichTheTaskHasToo) {
    ::setenv("LD_GUARD_TEST", "the agent's", 1);
    task_.env["LD_GUARD_TEST"] = "the agent's";
    EXPECT_TRUE(starts({"LD_GUARD_TEST=the agent's"}));
    task_.env["LD_GUARD_TEST"] = "the job's";
    EXPECT_FALSE(starts({"LD_GUARD_TEST=the job's"}));
}

TEST_F(RootGuardTest, AllowsExecAsRootOnlyThroughAnotherProgram) {
    EXPECT_FALSE(executes("id", {"-u"}));
    EXPECT_FALSE(executes("/usr/bin/id", {"-u"}, {}, root_));
    EXPECT_TRUE(executes("id", {"-u"}, job_env_, regular_));
    EXPECT_TRUE(executes("/usr/sbin/runc", {"exec", "name", "id", "-u"}));
    EXPECT_FALSE(executes("/usr/bin/nsenter", {"--all", "id", "-u"}, job_env_));
    task_.isolation = Isolation::Privileged;
    EXPECT_TRUE(executes("id", {"-u"}));
}

}  // namespace
}  // namespace drover::sdk
