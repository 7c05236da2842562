// SPDX-License-Identifier: Apache-2.0
// The real hierarchies where this machine has them (root), a fake cgroupfs directory for the tree it does not
// have.
#include "cgroup/cgroup.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "tests/support/eventually.h"
#include "tests/support/privileges.h"

namespace drover::cgroup {
namespace {

using test_support::eventually;

constexpr char kHybrid[] =
    "28 24 0:25 / /sys/fs/cgroup rw,nosuid - tmpfs tmpfs ro,mode=755\n"
    "29 28 0:26 / /sys/fs/cgroup/unified rw shared:9 - cgroup2 cgroup2 rw\n"
    "30 28 0:27 / /sys/fs/cgroup/systemd rw shared:10 - cgroup cgroup rw,name=systemd\n"
    "33 28 0:30 / /sys/fs/cgroup/cpu,cpuacct rw shared:11 - cgroup cgroup rw,cpu,cpuacct\n"
    "34 28 0:31 / /sys/fs/cgroup/my\\040memory rw - cgroup cgroup rw,memory\n";

TEST(CgroupLayout, ReadsHybridMounts) {
    Layout layout = parse_mounts(kHybrid);
    EXPECT_EQ(layout.version, Version::V1);
    ASSERT_NE(layout.hierarchy("cpuacct"), nullptr);
    EXPECT_EQ(*layout.hierarchy("cpuacct"), "/sys/fs/cgroup/cpu,cpuacct");
    EXPECT_EQ(*layout.hierarchy("memory"), "/sys/fs/cgroup/my memory");
    EXPECT_EQ(*layout.hierarchy("unified"), "/sys/fs/cgroup/unified");
    EXPECT_EQ(layout.controllers(), (std::vector<std::string>{"cpu", "cpuacct", "memory"}));
}

TEST(CgroupLayout, ReadsUnifiedMounts) {
    Layout layout = parse_mounts("29 28 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate\n");
    EXPECT_EQ(layout.version, Version::V2);
    EXPECT_EQ(layout.root2, "/sys/fs/cgroup");
}

TEST(CgroupLayout, SurvivesNonsense) {
    EXPECT_EQ(parse_mounts("").version, Version::None);
    EXPECT_EQ(parse_mounts("a b c - \n - - -\n1 2 3 4 5 6 -\n\\0 \\").version, Version::None);
}

TEST(Cgroup, RefusesPathsThatLeaveTheTree) {
    for (const char* path : {"", "/drover", "drover/../x", "drover//x", "drover/.", "a\nb", "drover/tasks/x"})
        EXPECT_FALSE(Cgroup::open(path)) << path;
    EXPECT_FALSE(Cgroup::open("drover", Layout()));
}

TEST(Cgroup, OverridesMoveSingleHierarchies) {
    const Layout layout = parse_mounts(kHybrid);
    auto group = Cgroup::open("drover/a", layout, {{"cpu", "custom/a"}});
    ASSERT_TRUE(group) << group.error().message();
    EXPECT_EQ(group->dir("cpuacct"), "/sys/fs/cgroup/cpu,cpuacct/custom/a");  // mounted together
    EXPECT_EQ(group->dir("memory"), "/sys/fs/cgroup/my memory/drover/a");
    EXPECT_EQ(group->join_files(), (std::vector<std::string>{"/sys/fs/cgroup/cpu,cpuacct/custom/a/tasks",
                                                             "/sys/fs/cgroup/my memory/drover/a/tasks"}));
    EXPECT_TRUE(Cgroup::open("drover/a", layout, {{"cpu", "x"}, {"cpuacct", "x"}}));
    auto message = [&](const Overrides& overrides) {
        auto opened = Cgroup::open("drover/a", layout, overrides);
        return opened ? "" : opened.error().message();
    };
    EXPECT_EQ(message({{"cpu", "x"}, {"cpuacct", "y"}}),
              "cgroup controllers cpu and cpuacct share a hierarchy, found \"x\" and \"y\" for them");
    EXPECT_EQ(message({{"pids", "x"}}),
              "cgroup controller \"pids\" is not mounted (mounted: cpu, cpuacct, memory)");
    EXPECT_NE(message({{"cpu", "../x"}}), "");
}

class FakeV2 : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-cgroup-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        layout_.version = Version::V2;
        layout_.root2 = name;
        put("cgroup.controllers", "cpuset cpu io memory pids\n");
        put("cgroup.subtree_control", "");
    }
    void TearDown() override { static_cast<void>(remove_tree(layout_.root2)); }
    void put(const std::string& file, std::string_view text) {
        ASSERT_TRUE(write_file(join_path(layout_.root2, file), text));
    }
    std::string get(const std::string& file) {
        return read_file(join_path(layout_.root2, file)).value_or("?");
    }
    Layout layout_;
};

TEST_F(FakeV2, CreatesParentsAndHandsControllersDown) {
    auto group = Cgroup::create("drover/task/a", {}, layout_);
    ASSERT_TRUE(group) << group.error().message();
    EXPECT_TRUE(group->exists());
    EXPECT_EQ(get("cgroup.subtree_control"), "+pids");  // the fake file keeps the last write only
    EXPECT_EQ(group->join_files(), (std::vector<std::string>{layout_.root2 + "/drover/task/a/cgroup.procs"}));
    EXPECT_EQ(group->unified_dir(), layout_.root2 + "/drover/task/a");
    EXPECT_EQ(group->oom_file(), layout_.root2 + "/drover/task/a/memory.events");
    EXPECT_TRUE(group->remove(kSecond));
    EXPECT_FALSE(group->exists());
    EXPECT_TRUE(group->remove(kSecond));
}

// As in a container with a cgroup namespace of its own: the mount's root is the group of the agent itself.
TEST_F(FakeV2, HandsNothingDownBesideProcesses) {
    put("cgroup.procs", "1\n7\n");
    EXPECT_TRUE(Cgroup::create("drover", {}, layout_));  // the real root may
    put("cgroup.subtree_control", "");
    put("cgroup.type", "domain\n");
    auto group = Cgroup::create("drover/a", {}, layout_);
    ASSERT_FALSE(group);
    EXPECT_EQ(group.error().system_errno(), EBUSY);
    EXPECT_EQ(get("cgroup.subtree_control"), "");
    put("cgroup.procs", "");
    EXPECT_TRUE(Cgroup::create("drover/a", {}, layout_));
}

TEST_F(FakeV2, WritesLimitsInV2Terms) {
    auto group = Cgroup::create("drover/a", {}, layout_);
    ASSERT_TRUE(group);
    for (const char* file :
         {"cpu.weight", "cpu.max", "cpuset.cpus", "memory.max", "memory.low", "memory.swap.max", "pids.max"})
        put(std::string("drover/a/") + file, "");
    Limits limits;
    limits.cpu_shares = 1024;
    limits.cpu_quota_us = 50000;
    limits.cpuset_cpus = "0-1";
    limits.memory_limit_bytes = 64 << 20;
    limits.memory_soft_bytes = 32 << 20;
    limits.memory_swap_bytes = 0;
    limits.pids_max = 100;
    Status applied = group->apply(limits);
    ASSERT_TRUE(applied) << applied.error().message();
    EXPECT_EQ(get("drover/a/cpu.weight"), "100");
    EXPECT_EQ(get("drover/a/cpu.max"), "50000 100000");
    EXPECT_EQ(get("drover/a/cpuset.cpus"), "0-1");
    EXPECT_EQ(get("drover/a/memory.max"), "67108864");
    EXPECT_EQ(get("drover/a/memory.low"), "33554432");
    EXPECT_EQ(get("drover/a/memory.swap.max"), "0");
    EXPECT_EQ(get("drover/a/pids.max"), "100");
    limits = {};
    limits.memory_limit_bytes = -1;
    ASSERT_TRUE(group->apply(limits));
    EXPECT_EQ(get("drover/a/memory.max"), "max");
}

TEST_F(FakeV2, GivesAnIoWeightToWhateverActsOnIt) {
    auto group = Cgroup::create("drover/a", {}, layout_);
    ASSERT_TRUE(group);
    std::string warned;
    const int tap = log::add_tap(log::Level::Warn, [&](std::string_view line) { warned += line; });
    const Limits limits{.io_weight = 2500};
    EXPECT_FALSE(group->apply(limits));  // the kernel has neither file
    put("drover/a/io.weight", "");
    ASSERT_TRUE(group->apply(limits));
    EXPECT_EQ(get("drover/a/io.weight"), "2500");
    EXPECT_NE(warned.find("io_weight has no effect"), std::string::npos);

    warned.clear();
    put("io.cost.qos", "8:0 enable=1 ctrl=auto\n");
    ASSERT_TRUE(group->apply(limits));
    put("io.cost.qos", "8:0 enable=0 ctrl=auto\n");
    put("drover/a/io.bfq.weight", "");
    ASSERT_TRUE(group->apply(limits));
    EXPECT_EQ(get("drover/a/io.bfq.weight"), "1000");  // its highest
    EXPECT_EQ(warned, "");
    log::remove_tap(tap);
}

TEST_F(FakeV2, NamesTheKnobThatIsMissing) {
    auto group = Cgroup::create("drover/a", {}, layout_);
    ASSERT_TRUE(group);
    Limits limits;
    limits.pids_max = 1;
    Status applied = group->apply(limits);
    ASSERT_FALSE(applied);
    EXPECT_NE(applied.error().message().find("drover/a/pids.max"), std::string::npos);
}

TEST_F(FakeV2, NamesTheControllerThatIsMissing) {
    Limits limits;
    limits.cpuset_cpus = "0";
    const auto group = Cgroup::create("drover/a", limits, layout_);
    ASSERT_FALSE(group);
    EXPECT_NE(group.error().message().find("the cpuset cgroup controller is not available"),
              std::string::npos)
        << group.error().message();
}

TEST_F(FakeV2, ReadsStats) {
    auto group = Cgroup::create("drover/a", {}, layout_);
    ASSERT_TRUE(group);
    put("drover/a/cpu.stat",
        "usage_usec 300\nuser_usec 200\nsystem_usec 100\nnr_throttled 4\nthrottled_usec 7\n");
    put("drover/a/memory.stat", "anon 111\nfile 222\nkernel 5\nfile_mapped 33\n");
    put("drover/a/memory.current", "1000\n");
    put("drover/a/memory.peak", "2000\n");
    put("drover/a/memory.events", "low 0\noom 3\noom_kill 2\noom_group_kill 0\n");
    put("drover/a/pids.current", "6\n");
    put("drover/a/memory.pressure", "some avg10=12.50 avg60=3.00 avg300=1.00 total=9\n"
                                    "full avg10=4.25 avg60=2.00 avg300=1.00 total=7\n");
    auto stats = group->stats();
    ASSERT_TRUE(stats);
    EXPECT_EQ(stats->cpu_ns, 300'000u);
    EXPECT_EQ(stats->cpu_throttled_ns, 7'000u);
    EXPECT_EQ(stats->memory_rss_bytes, 111u);
    EXPECT_EQ(stats->memory_mapped_bytes, 33u);
    EXPECT_EQ(stats->memory_usage_bytes, 1000u);
    EXPECT_EQ(stats->memory_peak_bytes, 2000u);
    EXPECT_EQ(stats->oom_kills, 2u);
    EXPECT_EQ(stats->pids, 6u);
    ASSERT_TRUE(stats->memory_pressure);
    EXPECT_EQ(stats->memory_pressure->some, 12.5);
    EXPECT_EQ(stats->memory_pressure->full, 4.25);
    EXPECT_FALSE(stats->io_pressure);
}

TEST(UnifiedCgroup, GroupsBelowProcessesAreRefused) {
    SKIP_UNLESS_PRIVILEGED();
    if (mounted().version != Version::V2) GTEST_SKIP() << "needs cgroup v2";
    const std::string path = "drover-test-" + short_id(new_uuid());
    auto group = Cgroup::create(path);
    ASSERT_TRUE(group);
    const pid_t child = ::fork();
    if (child == 0)
        for (;;) ::pause();
    EXPECT_TRUE(group->attach(child));
    auto below = Cgroup::create(path + "/a");
    EXPECT_FALSE(below);
    EXPECT_TRUE(group->kill_tree(5 * kSecond));
    ::waitpid(child, nullptr, 0);
    EXPECT_TRUE(Cgroup::create(path + "/a", {.pids_max = 10}));
    EXPECT_TRUE(group->remove(5 * kSecond));
}

// cgroup.kill and cgroup.freeze are there without any controller, so a hybrid machine's unified tree will do.
TEST(UnifiedCgroup, KillsThroughTheKernel) {
    Layout layout = mounted();
    if (layout.version == Version::V1 && layout.hierarchy("unified"))
        layout.root2 = *layout.hierarchy("unified");
    layout.version = Version::V2;
    SKIP_UNLESS_PRIVILEGED();
    if (layout.root2.empty()) GTEST_SKIP() << "needs cgroup2";
    const std::string parent = "drover-test-" + short_id(new_uuid());
    auto group = Cgroup::create(parent + "/task/below", {}, layout);
    ASSERT_TRUE(group) << group.error().message();
    pid_t pid = ::fork();
    if (pid == 0) {
        ::signal(SIGTERM, SIG_IGN);
        for (;;) ::pause();
    }
    ASSERT_TRUE(group->attach(pid));
    auto task = Cgroup::open(parent + "/task", layout);
    EXPECT_EQ(*task->procs(), std::vector<pid_t>{pid});
    EXPECT_TRUE(task->freeze(true));
    EXPECT_TRUE(task->freeze(false));
    EXPECT_FALSE(task->remove(20 * kMillisecond));
    std::thread reaper([pid] { ::waitpid(pid, nullptr, 0); });
    Status killed = task->kill_tree(5 * kSecond);
    reaper.join();
    EXPECT_TRUE(killed) << killed.error().message();
    EXPECT_TRUE(Cgroup::open(parent, layout)->remove(5 * kSecond));
    EXPECT_FALSE(task->exists());
}

// A group of this machine, gone again at the end whatever the test did.
class RealCgroup : public ::testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        if (mounted().version == Version::None) GTEST_SKIP() << "needs cgroups";
        path_ = "drover-test-" + short_id(new_uuid());
        auto group = Cgroup::create(path_ + "/task");
        ASSERT_TRUE(group) << group.error().message();
        group_ = std::make_unique<Cgroup>(*group);
    }
    void TearDown() override {
        if (!group_) return;
        EXPECT_TRUE(group_->kill_tree(5 * kSecond));
        for (pid_t pid : children_) ::waitpid(pid, nullptr, 0);
        auto parent = Cgroup::open(path_);
        ASSERT_TRUE(parent);
        Status removed = parent->remove(5 * kSecond);
        EXPECT_TRUE(removed) << removed.error().message();
        EXPECT_FALSE(parent->exists());
    }
    template <class F>
    pid_t spawn_inside(F run) {
        pid_t pid = ::fork();
        if (pid == 0) {
            for (const std::string& file : group_->join_files())
                if (!write_file(file, "0")) ::_exit(99);
            ::_exit(run());
        }
        children_.push_back(pid);
        return pid;
    }
    std::string path_;
    std::unique_ptr<Cgroup> group_;
    std::vector<pid_t> children_;
};

TEST_F(RealCgroup, KillsATreeThatForksAllTheTime) {
    Limits limits;
    limits.pids_max = 200;  // the tree grows exponentially while this process waits for a CPU
    auto limited = Cgroup::create(group_->path(), limits);
    ASSERT_TRUE(limited) << limited.error().message();
    group_ = std::make_unique<Cgroup>(*limited);
    spawn_inside([] {
        ::signal(SIGCHLD, SIG_IGN);
        for (;;) {
            if (::fork() == 0) {
                ::setsid();
                ::usleep(3000);
                if (::fork() != 0) ::_exit(0);
            } else {
                ::usleep(2000);
            }
        }
        return 0;
    });
    ASSERT_TRUE(eventually([&] { return group_->procs()->size() >= 4; }));
    Status killed = group_->kill_tree(10 * kSecond);
    EXPECT_TRUE(killed) << killed.error().message();
    EXPECT_TRUE(group_->procs()->empty());
}

TEST_F(RealCgroup, CountsOomKillsAndMemory) {
    Limits limits;
    limits.memory_limit_bytes = 32 << 20;
    limits.memory_swap_bytes = 0;
    Status applied = group_->apply(limits);
    ASSERT_TRUE(applied) << applied.error().message();
    pid_t pid = spawn_inside([] {
        for (;;) {
            char* block = static_cast<char*>(::malloc(1 << 20));
            for (size_t i = 0; i < 1 << 20; i += 4096) const_cast<volatile char*>(block)[i] = 1;
        }
        return 0;
    });
    int status = 0;
    ASSERT_EQ(::waitpid(pid, &status, 0), pid);
    children_.clear();
    EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    EXPECT_TRUE(eventually([&] { return group_->oom_kills() >= 1; }));
    auto stats = group_->stats();
    ASSERT_TRUE(stats);
    EXPECT_GT(stats->memory_peak_bytes, 16u << 20);
    EXPECT_GT(stats->cpu_ns, 0u);
}

TEST_F(RealCgroup, SamplesAgainAndAgainUntilItIsGone) {
    StatsReader reader(*group_);
    for (int i = 0; i < 3; ++i) {
        auto stats = reader.read();
        ASSERT_TRUE(stats) << stats.error().message();
        EXPECT_EQ(stats->cpu_ns, group_->stats()->cpu_ns);
    }
    ASSERT_TRUE(group_->remove(5 * kSecond));
    EXPECT_EQ(reader.read().error().code(), Code::NotFound);
}

// Between its reads of everything it must not miss that a group woke up.
TEST_F(RealCgroup, ASampleAfterSleepHasWhatWasDoneSince) {
    constexpr size_t kBytes = 16 << 20;
    int wake[2];
    ASSERT_EQ(::pipe(wake), 0);
    spawn_inside([&] {
        auto* memory = static_cast<volatile char*>(
            ::mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
        char byte = 0;
        static_cast<void>(!::read(wake[0], &byte, 1));
        for (size_t i = 0; i < kBytes; i += 4096) memory[i] = 1;
        ::pause();
        return 0;
    });
    StatsReader reader(*group_);
    uint64_t asleep = 0;
    for (int i = 0; i < 5; ++i) asleep = reader.read()->memory_rss_bytes;
    EXPECT_LT(asleep, kBytes);
    ASSERT_EQ(::write(wake[1], "x", 1), 1);
    EXPECT_TRUE(eventually([&] { return group_->stats()->memory_rss_bytes >= kBytes; }));
    EXPECT_TRUE(eventually([&] { return reader.read()->memory_rss_bytes >= kBytes; }));
    EXPECT_GE(reader.read()->memory_peak_bytes, kBytes);
    ::close(wake[0]);
    ::close(wake[1]);
}

// The files to join are written into a spec before the group is there.
TEST_F(RealCgroup, KnowsWhichGroupsWillBeJoined) {
    const auto joins = [&](const Limits& limits, const char* controller) {
        const auto group = Cgroup::open(path_ + "/other");
        const auto files = group->join_files(&limits);
        return std::find(files.begin(), files.end(), group->dir(controller) + "/tasks") != files.end();
    };
    Limits none, cpus, pids;
    cpus.cpuset_cpus = "0";
    pids.pids_max = 50;
    if (mounted().version == Version::V2) {  // one file for all
        EXPECT_EQ(Cgroup::open(path_ + "/other")->join_files(&none).size(), 1u);
        return;
    }
    EXPECT_TRUE(joins(none, "memory"));
    EXPECT_FALSE(joins(none, "cpuset") || joins(none, "pids"));
    EXPECT_TRUE(joins(cpus, "cpuset") && !joins(cpus, "pids"));
    EXPECT_TRUE(joins(pids, "pids") && !joins(pids, "cpuset"));
    // Beside a group with such limits: made there like it, but joined only if it was.
    ASSERT_TRUE(Cgroup::create(path_ + "/limited", pids));
    EXPECT_TRUE(joins(none, "pids"));
    for (const std::string& file : Cgroup::open(path_ + "/other")->join_files())
        EXPECT_EQ(file.find("/pids/"), std::string::npos) << file;
}

// As when several plugins make their first groups at the same time.
TEST_F(RealCgroup, ACpusetGroupCanBeEnteredThoughItsParentIsNotReady) {
    const std::string* root = mounted().hierarchy("cpuset");
    if (mounted().version != Version::V1 || !root) return;  // v2 groups have all cpus from the start
    ASSERT_EQ(::mkdir((*root + "/" + path_).c_str(), 0755), 0);
    ASSERT_EQ(::mkdir((*root + "/" + path_ + "/young").c_str(), 0755), 0);
    Limits cpus;
    cpus.cpuset_cpus = "0";
    auto group = Cgroup::create(path_ + "/young/task", cpus);
    ASSERT_TRUE(group) << group.error().message();
    const pid_t pid = ::fork();
    if (pid == 0) ::_exit(group->attach(::getpid()) ? 0 : 1);
    int status = -1;
    ASSERT_EQ(::waitpid(pid, &status, 0), pid);
    EXPECT_EQ(status, 0);
}

TEST_F(RealCgroup, SetsLimitsAndAttaches) {
    Limits limits;
    limits.cpu_shares = 512;
    limits.memory_limit_bytes = 64 << 20;
    limits.memory_soft_bytes = 32 << 20;
    limits.pids_max = 50;
    auto taken_over = Cgroup::create(group_->path(), limits);
    ASSERT_TRUE(taken_over) << taken_over.error().message();
    limits.memory_limit_bytes = 16 << 20;  // down and up again
    EXPECT_TRUE(group_->apply(limits));
    limits.memory_limit_bytes = 128 << 20;
    EXPECT_TRUE(group_->apply(limits));
    pid_t pid = ::fork();
    if (pid == 0) {
        ::pause();
        ::_exit(0);
    }
    children_.push_back(pid);
    Status attached = group_->attach(pid);
    ASSERT_TRUE(attached) << attached.error().message();
    EXPECT_EQ(*group_->procs(), std::vector<pid_t>{pid});
    EXPECT_FALSE(group_->remove(50 * kMillisecond));  // in use
    EXPECT_TRUE(group_->freeze(true));
    EXPECT_TRUE(group_->freeze(false));
}

}  // namespace
}  // namespace drover::cgroup
