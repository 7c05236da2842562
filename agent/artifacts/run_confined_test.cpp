// SPDX-License-Identifier: Apache-2.0
// Tests the restrictions of the artifact sandbox.
#include "agent/artifacts/run_confined.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "agent/artifacts/staging.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

class RunConfinedTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-confined-XXXXXX";
        dir_ = ::mkdtemp(name);
        ASSERT_EQ(::chmod(dir_.c_str(), 0711), 0);
        ASSERT_TRUE(make_dirs(dir_ + "/open", 0777));
        auto staging = Staging::make(dir_ + "/staging", users_);
        ASSERT_TRUE(staging) << staging.error().message();
        staging_.emplace(std::move(*staging));
        where_ = {.program = std::string(std::getenv("DROVER_BUILD_DIR")) + "/libexec/drover/drover-confined",
                  .dir = staging_->dir(),
                  .user = staging_->user(),
                  .environment = {"PATH=/usr/bin:/bin"},
                  .timeout_ns = kMinute};
    }
    void TearDown() override {
        staging_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }
    std::string shell(const std::string& script) {
        const Status done = run_confined(where_, {"run", "sh", "-c", script});
        return done ? "ok" : done.error().message();
    }
    std::string dir_;
    UserPool users_{80'000, 80'100};
    std::optional<Staging> staging_;
    Sandbox where_;
};

TEST_F(RunConfinedTest, WritesIntoItsDirectoryAlone) {
    EXPECT_EQ(shell("mkdir a && echo x >a/b && mv a/b c && test -s c && echo >/dev/null"), "ok");
    if (::syscall(SYS_landlock_create_ruleset, nullptr, 0, 1) < 2)
        GTEST_SKIP() << "this kernel has no Landlock";
    EXPECT_NE(shell("echo x >" + dir_ + "/open/x").find("Permission denied"), std::string::npos);
    EXPECT_NE(shell("mkfifo pipe").find("Permission denied"), std::string::npos);
    EXPECT_FALSE(path_exists(dir_ + "/open/x"));

    where_.writable = {dir_ + "/open", dir_ + "/missing"};
    EXPECT_EQ(shell("echo x >" + dir_ + "/open/x"), "ok");
    where_.writable = {dir_ + "/open/x"};
    EXPECT_EQ(shell("echo y >" + dir_ + "/open/x"), "ok");
    EXPECT_NE(shell("echo y >" + dir_ + "/open/y"), "ok");
}

TEST_F(RunConfinedTest, RunsAsNobodyWithoutPrivileges) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    EXPECT_EQ(shell("grep -q 'CapPrm:.0*$' /proc/self/status && grep -q 'NoNewPrivs:.1' /proc/self/status"),
              "ok");
    EXPECT_EQ(shell("touch mine"), "ok");
    struct stat st {};
    ASSERT_EQ(::stat((staging_->dir() + "/mine").c_str(), &st), 0);
    EXPECT_EQ(st.st_uid, staging_->user());
    EXPECT_EQ(shell("whoami >&2; exit 1"), "nobody");  // ssh needs a user name
}

TEST_F(RunConfinedTest, LeavesNothingBehind) {
    EXPECT_EQ(shell("echo first >&2; echo fatal: why >&2; echo hint >&2; exit 3"), "fatal: why");
    where_.timeout_ns = 300 * kMillisecond;
    EXPECT_EQ(shell("sleep 1000 & sleep 1000"), "timed out after 300ms");
    http::Canceller canceller;
    canceller.cancel();
    where_.canceller = &canceller;
    EXPECT_EQ(shell("sleep 1000"), "cancelled");
}

}  // namespace
}  // namespace drover::agent
