// SPDX-License-Identifier: Apache-2.0
// The fixture of logd's tests: a client with the real drover-logd, a directory for logs, writers like tasks.
#pragma once
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mount.h>
#include <unistd.h>

#include "agent/logs/logd_client.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "tests/support/eventually.h"

namespace drover::agent {

using test_support::eventually;

class LogdTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-logd-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        logs_ = dir_ + "/logs";
        ASSERT_TRUE(make_dirs(logs_, 0777));
        reopen();
    }
    void TearDown() override {
        if (client_) {
            Status stopped = client_->shutdown();
            EXPECT_TRUE(stopped) << stopped.error().message();
        }
        client_.reset();
        if (mounted_) {
            EXPECT_EQ(::umount2(logs_.c_str(), MNT_DETACH), 0);
        }
        EXPECT_TRUE(remove_tree(dir_));
    }
    static std::string binary() {
        const char* build = ::getenv("DROVER_BUILD_DIR");
        return std::string(build ? build : "build/release") + "/libexec/drover/drover-logd";
    }
    // As an agent that was killed and started again.
    void reopen() {
        client_.reset();
        auto client = LogdClient::open({dir_ + "/state", binary(), ""});
        ASSERT_TRUE(client) << client.error().message();
        client_ = std::move(*client);
    }
    LogStream stream(const std::string& name = "web.stdout") {
        return {"alloc/" + name, dir_ + "/" + name + ".fifo", logs_, name, 10, 10u << 20};
    }
    void add(const LogStream& stream) {
        Status added = client_->add({stream});
        ASSERT_TRUE(added) << added.error().message();
    }
    // A writer like a task: the FIFO open for writing only.
    UniqueFd writer(const LogStream& stream) {
        UniqueFd fd(::open(stream.fifo.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC));
        EXPECT_TRUE(fd.valid()) << "nobody holds the FIFO: " << std::strerror(errno);
        if (fd) ::fcntl(fd.get(), F_SETFL, O_WRONLY);
        return fd;
    }
    // Never kill(0): a pid that is not known is a failure, not our own process group.
    void kill_one(std::function<pid_t()> find) {
        ASSERT_TRUE(eventually([&] {
            const pid_t pid = find();
            return pid > 1 && ::kill(pid, SIGKILL) == 0;  // a new keeper may have ended it just now
        }));
    }
    void kill_worker() {
        kill_one([&] { return client_->worker_pid(); });
    }
    std::string file(const std::string& name) { return read_file(join_path(logs_, name)).value_or("(none)"); }
    std::string link(const std::string& name) {
        char target[256];
        ssize_t n = ::readlink(join_path(logs_, name).c_str(), target, sizeof target);
        return n < 0 ? "(none)" : std::string(target, static_cast<size_t>(n));
    }

    std::string dir_, logs_;
    std::unique_ptr<LogdClient> client_;
    bool mounted_ = false;
};

}  // namespace drover::agent
