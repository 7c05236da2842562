// SPDX-License-Identifier: Apache-2.0
// What becomes of a task's `user` before the start: the operator may deny it, whatever the job calls it, and the
// environment tells of that user.
#include <gtest/gtest.h>

#include "agent/task/hooks/hook.h"
#include "agent/task/hooks/user_hook.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

class TaskUser : public testing::Test {
 protected:
    TaskUser() { context_.client = &client_; }

    // Runs the hooks that touch no disk; why they refuse, or "".
    std::string refusal(const std::string& driver, const std::string& user) {
        auto alloc = std::make_shared<model::Allocation>();
        auto& group = *alloc->mutable_job()->add_task_groups();
        auto& task = *group.add_tasks();
        task.set_name("web");
        task.set_driver(driver);
        task.set_user(user);
        for (const auto& [key, value] : env_) (*task.mutable_env())[key] = value;
        context_.alloc = alloc;
        context_.group = &group;
        context_.task = &task;
        context_.node = std::make_shared<model::Node>();
        for (const auto hook : {resolve_users, validate_hook}) {
            Status done = hook(context_);
            if (!done) return done.error().message();
        }
        return "";
    }
    std::string variable(const std::string& name) {
        const auto found = context_.config.env.find(name);
        return found == context_.config.env.end() ? "none" : found->second;
    }

    agentconfig::Client client_;
    std::map<std::string, std::string> env_{{"WHO", "root"}};
    TaskContext context_{.alloc = nullptr,
                         .group = nullptr,
                         .task = nullptr,
                         .node = nullptr,
                         .capabilities = {},
                         .dir = AllocDir("/nowhere", "a1"),
                         .region = "global",
                         .cgroup_parent = "",
                         .fifo_dir = "/nowhere",
                         .client = nullptr,
                         .dynamic_user = 0,
                         .network = std::nullopt,
                         .owner = {},
                         .env = {},
                         .config = {},
                         .devices = {}};
};

TEST_F(TaskUser, RootIsDeniedByAllItsNames) {
    for (const char* user : {"root", "0", "0:0", "root:0", "000", "${WHO}"})
        EXPECT_NE(refusal("exec", user).find("is disallowed"), std::string::npos) << user;
    EXPECT_EQ(refusal("exec", "${WHO}"), "running as user \"root\" is disallowed (client option user.denylist)");
    for (const char* user : {"", "nobody", "4242", "no-such-user"}) EXPECT_EQ(refusal("exec", user), "") << user;
    EXPECT_EQ(refusal("raw_exec", "0"), "");
}

TEST_F(TaskUser, WhoIsDeniedIsTheOperatorsChoice) {
    (*client_.mutable_options())["user.denylist"] = "nobody,4242";
    (*client_.mutable_options())["user.checked_drivers"] = "raw_exec";
    for (const char* user : {"nobody", "65534", "4242:0"})
        EXPECT_NE(refusal("raw_exec", user).find("is disallowed"), std::string::npos) << user;
    EXPECT_EQ(refusal("raw_exec", "root"), "");
    EXPECT_EQ(refusal("exec", "nobody"), "");
}

TEST_F(TaskUser, HasAHomeOfItsOwn) {
    ::setenv("HOME", "/home/of-the-agent", 1);
    ::setenv("USER", "agent", 1);
    EXPECT_EQ(refusal("raw_exec", ""), "");
    EXPECT_EQ(variable("HOME"), "/home/of-the-agent");
    EXPECT_EQ(refusal("raw_exec", "nobody"), "");
    EXPECT_EQ(variable("HOME"), "/nonexistent");
    EXPECT_EQ(variable("USER"), "nobody");
    EXPECT_EQ(variable("LOGNAME"), "nobody");
    env_["CACHE"] = "${HOME}/cache";
    EXPECT_EQ(refusal("raw_exec", "nobody"), "");
    EXPECT_EQ(variable("CACHE"), "/nonexistent/cache");
    EXPECT_EQ(refusal("raw_exec", "54321"), "");  // one that the machine does not know
    EXPECT_EQ(variable("HOME"), "none");
    env_["HOME"] = "/srv/app";
    EXPECT_EQ(refusal("raw_exec", "nobody"), "");
    EXPECT_EQ(variable("HOME"), "/srv/app");
}

}  // namespace
}  // namespace drover::agent
