// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"
#include "drivers/common/command_path.h"
#include "drivers/common/limits.h"
#include "drivers/common/run_dir.h"
#include "drivers/common/users.h"
#include "drover/process_driver.h"
#include "drover/resolv_conf.h"
#include "drover/signals.h"
#include "drover/usage.h"
#include "tests/support/privileges.h"

namespace drover::drivers {
namespace {

TEST(Signals, AreReadAsJobFilesWriteThem) {
    EXPECT_EQ(*sdk::parse_signal("SIGTERM"), SIGTERM);
    EXPECT_EQ(*sdk::parse_signal("usr1"), SIGUSR1);
    EXPECT_EQ(*sdk::parse_signal("9"), SIGKILL);
    EXPECT_EQ(*sdk::parse_signal("SIGRTMIN+3"), SIGRTMIN + 3);
    EXPECT_EQ(*sdk::parse_signal("rtmax-14"), SIGRTMAX - 14);
    EXPECT_EQ(*sdk::parse_signal("SIGRTMAX"), SIGRTMAX);
    for (const char* bad : {"", "SIG", "SIGNONE", "0", "-9", "999", "TERM ", "RTMIN3", "RTMIN-1", "RTMIN+31", "RTMAX-"})
        EXPECT_FALSE(sdk::parse_signal(bad)) << bad;
}

TEST(RunDir, GoesWithItsTaskOrWithItsOwner) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    char owner_name[] = "/tmp/drover-owner-XXXXXX", other_name[] = "/tmp/drover-owner-XXXXXX";
    const std::string owner = ::mkdtemp(owner_name), other = ::mkdtemp(other_name);
    const std::string parent = "drover-test-" + short_id(new_uuid());
    const std::string one = run_dir_path(parent, "a\n1"), two = run_dir_path(parent, "a\n2");
    EXPECT_EQ(run_dir_path("p", ""), "/run/p/cbf29ce484222325");
    ASSERT_TRUE(make_run_dir(one, 0700, owner));
    ASSERT_TRUE(make_run_dir(one, 0700, owner));  // again is fine
    ASSERT_TRUE(make_run_dir(two, 0755, other));
    ASSERT_TRUE(write_file(one + "/socket", "", 0600));
    struct stat info {};
    ASSERT_EQ(::stat(one.c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 07777, 0700u);
    ASSERT_EQ(::stat(("/run/" + parent).c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 07777, 0711u);
    // Its agent was wiped: the next one to come clears up, and touches nobody else's.
    ASSERT_TRUE(remove_tree(owner));
    ASSERT_TRUE(make_run_dir(two, 0755, other));
    EXPECT_FALSE(path_exists(one));
    EXPECT_TRUE(path_exists(two));
    EXPECT_EQ(list_dir("/run/" + parent)->size(), 2u);
    ASSERT_TRUE(remove_run_dir(two));
    ASSERT_TRUE(remove_run_dir(two));
    EXPECT_FALSE(path_exists("/run/" + parent));
    // Tasks start and end beside one another, and the shared parent comes and goes.
    std::vector<std::thread> tasks;
    for (int i = 0; i < 4; ++i)
        tasks.emplace_back([&, i] {
            const std::string mine = run_dir_path(parent, std::to_string(i));
            for (int round = 0; round < 300; ++round) {
                Status made = make_run_dir(mine, 0700, other);
                ASSERT_TRUE(made) << made.error().message();
                ASSERT_TRUE(write_file(mine + "/x", "", 0600));
                ASSERT_TRUE(remove_run_dir(mine));
            }
        });
    for (std::thread& task : tasks) task.join();
    EXPECT_FALSE(path_exists("/run/" + parent));
    ASSERT_TRUE(remove_tree(other));
}

// Two agents that share /run, one with a data directory that only itself sees.
TEST(RunDir, OfAnAgentWithMountsOfItsOwnStaysAsLongAsAnyProcessOfIt) {
    SKIP_UNLESS_PRIVILEGED();
    char mine_name[] = "/tmp/drover-owner-XXXXXX", theirs_name[] = "/tmp/drover-owner-XXXXXX";
    const std::string mine = ::mkdtemp(mine_name), theirs = ::mkdtemp(theirs_name);
    const std::string parent = "drover-test-" + short_id(new_uuid());
    const std::string one = run_dir_path(parent, "1"), two = run_dir_path(parent, "2");
    int said[2];
    ASSERT_EQ(::pipe(said), 0);
    const pid_t other = ::fork();
    if (other == 0) {
        const bool made = ::unshare(CLONE_NEWNS) == 0 &&
                          ::mount("", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
                          ::mount("tmpfs", theirs.c_str(), "tmpfs", 0, nullptr) == 0 &&
                          make_dirs(theirs + "/task", 0700) && make_run_dir(one, 0700, theirs + "/task");
        static_cast<void>(!::write(said[1], made ? "y" : "n", 1));
        for (;;) ::pause();
    }
    char made = 0;
    ASSERT_EQ(::read(said[0], &made, 1), 1);
    ASSERT_EQ(made, 'y');
    EXPECT_FALSE(path_exists(theirs + "/task"));
    ASSERT_TRUE(make_run_dir(two, 0700, mine));
    EXPECT_TRUE(path_exists(one));
    ::kill(other, SIGKILL);
    ASSERT_EQ(::waitpid(other, nullptr, 0), other);
    ASSERT_TRUE(make_run_dir(two, 0700, mine));
    EXPECT_FALSE(path_exists(one));
    ASSERT_TRUE(remove_run_dir(two));
    EXPECT_FALSE(path_exists("/run/" + parent));
    for (const std::string& dir : {mine, theirs}) ASSERT_TRUE(remove_tree(dir));
    for (int fd : said) ::close(fd);
}

TEST(ResolvConf, WhatIsNotGivenIsTheMachines) {
    char dir[] = "/tmp/drover-resolv-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    const std::string root = dir;
    ASSERT_TRUE(make_dirs(root + "/etc"));
    ASSERT_TRUE(make_dirs(root + "/run/systemd/resolve"));
    ASSERT_TRUE(make_dirs(root + "/run/NetworkManager"));
    auto made = [&](const sdk::DnsConfig& dns) {
        return sdk::resolv_conf(dns, sdk::Loopback::Own, root).value_or("none");
    };
    // Of a task that says nothing.
    auto plain = [&](sdk::Loopback loopback) {
        return sdk::resolv_conf(std::nullopt, loopback, root).value_or("the machine's");
    };
    ASSERT_TRUE(write_file(root + "/etc/resolv.conf", "# a\nnameserver\t192.0.2.1\nsearch a b\noptions ndots:2\n"));
    EXPECT_EQ(made({.servers = {}, .searches = {"corp"}, .options = {}}),
              "nameserver 192.0.2.1\nsearch corp\noptions ndots:2\n");
    EXPECT_EQ(made({.servers = {"192.0.2.9"}, .searches = {}, .options = {"x"}}),
              "nameserver 192.0.2.9\nsearch a b\noptions x\n");
    EXPECT_EQ(plain(sdk::Loopback::Own), "the machine's");

    // A resolver on the machine's loopback is no use in another network.
    ASSERT_TRUE(write_file(root + "/etc/resolv.conf", "nameserver 127.0.0.1\nnameserver ::1\nsearch a\n"));
    EXPECT_EQ(plain(sdk::Loopback::Own), "search a\n");
    EXPECT_TRUE(sdk::host_resolvers(root).need_forwarding(true));
    ASSERT_TRUE(write_file(root + "/run/NetworkManager/no-stub-resolv.conf", "nameserver 192.0.2.7\n"));
    EXPECT_EQ(plain(sdk::Loopback::Own), "nameserver 192.0.2.7\nsearch a\n");
    EXPECT_TRUE(sdk::host_resolvers(root).need_forwarding(false)) << "a bridge uses the host's own resolver";
    ASSERT_TRUE(write_file(root + "/etc/resolv.conf", "nameserver 127.0.0.53\noptions edns0\n"));
    EXPECT_EQ(sdk::host_resolvers(root).loopback, "");
    ASSERT_TRUE(write_file(root + "/run/systemd/resolve/resolv.conf", "nameserver 192.0.2.5\nnameserver 192.0.2.6\n"));
    EXPECT_EQ(plain(sdk::Loopback::Own), "nameserver 192.0.2.5\nnameserver 192.0.2.6\n");
    EXPECT_EQ(made({.servers = {}, .searches = {}, .options = {"x"}}),
              "nameserver 192.0.2.5\nnameserver 192.0.2.6\noptions x\n");
    EXPECT_EQ(plain(sdk::Loopback::Machines), "the machine's");
    ASSERT_TRUE(
        write_file(root + "/etc/resolv.conf", "nameserver 127.0.0.1\nnameserver 192.0.2.1\nsearch a\n"));
    EXPECT_EQ(plain(sdk::Loopback::Own), "nameserver 192.0.2.1\nsearch a\n");
    EXPECT_FALSE(sdk::host_resolvers(root).need_forwarding(false));

    // C libraries read only three servers, so unreachable ones must not come first.
    ASSERT_TRUE(write_file(root + "/etc/resolv.conf",
                           "nameserver 2001:db8::1\nnameserver fe80::1%eth0\nnameserver 2001:db8::3\r\n"
                           "nameserver 192.0.2.1\ndomain corp.test\noptions ndots:2\noptions rotate\n"));
    EXPECT_EQ(plain(sdk::Loopback::Own), "nameserver 192.0.2.1\ndomain corp.test\noptions ndots:2 rotate\n");
    EXPECT_EQ(sdk::host_resolvers(root).ipv6, (std::vector<std::string>{"2001:db8::1", "2001:db8::3"}));
    EXPECT_TRUE(remove_tree(root));
}

TEST(UsageMeter, TellsNoAverageOfAStartThatCannotBe) {
    cgroup::Stats stats;
    stats.cpu_ns = 5'000 * kSecond;
    sdk::UsageMeter late, right;
    auto sample = late.measure(stats, unix_now(), 50);  // who found the group may know no better
    EXPECT_FALSE(sample.total.cpu.percent);
    EXPECT_FALSE(sample.total.cpu.total_mhz);
    sample = right.measure(stats, unix_now() - 10'000 * kSecond, 50);
    EXPECT_NEAR(sample.total.cpu.percent.value_or(0), 50, 1);
    EXPECT_NEAR(sample.total.cpu.total_mhz.value_or(0), 25, 1);
    // From then on it is what was used between two samples.
    sample = late.measure(stats, unix_now(), 50);
    EXPECT_EQ(sample.total.cpu.percent, 0.0);
}

TEST(Limits, MemoryIsHardUnlessTheJobMayHaveMore) {
    sdk::Resources task;
    task.memory_mb = 64;
    EXPECT_EQ(sdk::resource_limits(task).memory_limit_bytes, 64 << 20);
    EXPECT_FALSE(sdk::resource_limits(task).memory_soft_bytes);
    task.memory_max_mb = 128;
    EXPECT_EQ(sdk::resource_limits(task).memory_limit_bytes, 128 << 20);
    EXPECT_EQ(sdk::resource_limits(task).memory_soft_bytes, 64 << 20);
    task.memory_max_mb = -1;
    EXPECT_FALSE(sdk::resource_limits(task).memory_limit_bytes);
    EXPECT_FALSE(sdk::resource_limits(task).memory_swap_bytes);
    EXPECT_EQ(sdk::resource_limits(task).memory_soft_bytes, 64 << 20);
}

TEST(Limits, AHardLimitIsAShareOfTheCoresThatTasksMayUse) {
    sdk::AgentConfig agent{.port_min = 0, .port_max = 0, .topology = sdk::Topology{}};
    agent.topology->cores.resize(4);
    agent.topology->cores[1].disabled = true;  // reserved for the machine
    EXPECT_EQ(usable_cores(agent), 3);
    EXPECT_EQ(usable_cores(std::nullopt), ::sysconf(_SC_NPROCESSORS_ONLN));
    sdk::Resources task;
    task.linux_resources.compute_fraction = 0.5;
    cgroup::Limits limits;
    ASSERT_TRUE(add_cpu_quota(task, usable_cores(agent), 100'000, &limits));
    EXPECT_EQ(limits.cpu_quota_us, 150'000);
}

TEST(Users, ByNameAndNumber) {
    EXPECT_EQ(find_user("root")->uid, 0u);
    EXPECT_EQ(find_user("nobody")->uid, 65534u);
    EXPECT_EQ(find_user("54321")->uid, 54321u);
    EXPECT_EQ(find_user("54321")->gid, 54321u);
    EXPECT_TRUE(find_user("54321")->groups.empty());
    EXPECT_EQ(find_user("nobody:123")->gid, 123u);
    EXPECT_EQ(find_user("no-such-user").error().message(), "user \"no-such-user\" does not exist on this machine");
    EXPECT_FALSE(find_user("4294967295"));  // "as it is", to the kernel
    EXPECT_FALSE(find_user("nobody:no-such-group"));
}

class CommandPath : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-cmd-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        for (const char* sub : {"/local", "/work", "/bin"}) ASSERT_TRUE(make_dirs(dir_ + sub));
        file("/local/mine", 0755);
        file("/work/mine", 0755);
        file("/work/tool", 0755);
        file("/bin/tool", 0755);
        file("/bin/text", 0644);
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    void file(const std::string& path, mode_t mode) {
        ASSERT_TRUE(write_file(dir_ + path, "#!/bin/sh\n", mode));
        ASSERT_EQ(::chmod((dir_ + path).c_str(), mode), 0);
    }
    Result<std::string> find(const std::string& command) {
        // As a task sees it: /local and /work are elsewhere on the machine.
        return find_command(command, "/local", "/work", "/bin:relative:/none",
                            {{"/local", dir_ + "/local"}, {"/work", dir_ + "/work"}, {"/bin", dir_ + "/bin"}});
    }
    std::string dir_;
};

TEST_F(CommandPath, LooksWhereATaskExpectsIt) {
    EXPECT_EQ(*find("mine"), "/local/mine");
    EXPECT_EQ(*find("tool"), "/work/tool");
    EXPECT_EQ(*find("/bin/tool"), "/bin/tool");
    EXPECT_EQ(*find_command("/" + dir_.substr(1) + "/bin/tool", "/", "/", "", {{"/", ""}}), dir_ + "/bin/tool");
}

TEST_F(CommandPath, WhatSomebodyElsePutIntoTheTasksDirectoryIsNotRun) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    const std::string planted = dir_ + "/bin/tool";
    ASSERT_EQ(::chown(planted.c_str(), 4321, 0), 0);
    const auto find = [&](std::optional<uid_t> user) {
        return find_command("tool", dir_ + "/bin", "/", "/usr/bin", {{"/", ""}}, user);
    };
    EXPECT_EQ(find(4321).value_or(""), planted);
    const auto refused = find(0);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("belongs to user 4321"), std::string::npos);
}

TEST_F(CommandPath, WhatWasDownloadedIsMadeExecutable) {
    file("/local/fetched", 0644);
    ASSERT_EQ(::symlink("../bin/text", (dir_ + "/local/link").c_str()), 0);
    const auto find = [&](const std::string& command) {
        return find_command(command, dir_ + "/local", dir_, "", {{"/", ""}}, std::nullopt, dir_ + "/local");
    };
    EXPECT_EQ(find("local/fetched").value_or(""), dir_ + "/local/fetched");
    EXPECT_EQ(::access((dir_ + "/local/fetched").c_str(), X_OK), 0);
    EXPECT_FALSE(find("link"));
    EXPECT_FALSE(find("bin/text"));
    struct stat info {};
    ASSERT_EQ(::stat((dir_ + "/bin/text").c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 0777, 0644u);
}

TEST_F(CommandPath, ErrorsNameThePath) {
    EXPECT_EQ(find("/bin/none").error().message(), "command \"/bin/none\": No such file or directory");
    EXPECT_EQ(find("/etc/passwd").error().message(), "command \"/etc/passwd\": no such file in the task's file system");
    EXPECT_EQ(find("text").error().message(), "command \"/bin/text\": is not executable (mode 0644)");
    EXPECT_EQ(find("/bin").error().message(), "command \"/bin\": is a directory");
    EXPECT_EQ(find("none").error().message(), "command \"none\": not found (looked in /local, /work, /bin, /none)");
    EXPECT_EQ(find("").error().message(), "command: must not be empty");
    EXPECT_FALSE(find("bin/tool"));  // with a slash: not along PATH
}

TEST_F(CommandPath, FollowsSymlinksAsTheTaskWould) {
    const std::vector<ViewEntry> view = {{"/local", dir_ + "/local"}, {"/opt/bin", dir_ + "/bin"}};
    auto link = [&](const char* target, const std::string& name) {
        ASSERT_EQ(::symlink(target, (dir_ + "/local/" + name).c_str()), 0);
    };
    link("/opt/bin/tool", "absolute");
    link("../opt/bin", "relative");
    link("/work/tool", "outward");
    link("loop", "loop");
    EXPECT_EQ(host_path("/local/absolute", view), dir_ + "/bin/tool");
    EXPECT_EQ(host_path("/local/relative/tool", view), dir_ + "/bin/tool");
    EXPECT_EQ(host_path("/local/./../opt//bin/tool", view), dir_ + "/bin/tool");
    EXPECT_EQ(host_path("/local/outward", view), "");
    EXPECT_EQ(host_path("/local/loop", view), "");
    EXPECT_EQ(host_path("/opt", view), "");
    EXPECT_EQ(find("../local/mine").error().message(), "command \"../local/mine\": leads out of the task's directory");
}

TEST(Users, RangesOfIds) {
    auto ids = IdRanges::parse("7, 100-199", "f");
    ASSERT_TRUE(ids);
    for (uint64_t id : {7, 100, 199}) EXPECT_TRUE(ids->contains(id)) << id;
    for (uint64_t id : {0, 8, 99, 200}) EXPECT_FALSE(ids->contains(id)) << id;
    EXPECT_TRUE(IdRanges::parse(" ", "f"));
    for (const char* bad : {"a", "1-", "5-4", "1,,2", "1-4294967296"}) EXPECT_FALSE(IdRanges::parse(bad, "f")) << bad;
    EXPECT_EQ(IdRanges::parse("1,x", "f").error().message(),
              "f: expected IDs such as \"0,100-199\", found \"x\"");
}

}  // namespace
}  // namespace drover::drivers
