// SPDX-License-Identifier: Apache-2.0
// What a driver says of itself, and the devices that a task was given: acted on, or refused before anything
// starts.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/testing/test_agent.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

class CapabilitiesTest : public AgentTest {
 protected:
    void run() {
        boot();
        give();
    }
    void expect_refused(const std::string& text) {
        run();
        ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed")) << text;
        std::string all;
        const auto update = agent_->last(alloc_.id());
        for (const auto& event : update.task_states().at("server").events())
            all += event.display_message() + "\n";
        EXPECT_NE(all.find(text), std::string::npos) << all;
        EXPECT_TRUE(driver_->started.empty());
    }
    sdk::TaskConfig started() {
        run();
        EXPECT_TRUE(agent_->wait_status(alloc_.id(), "running"));
        std::lock_guard lock(driver_->mutex);
        return driver_->tasks.begin()->second.config;
    }
    void give_devices() {
        auto& device = *(*alloc_.mutable_allocated_resources()->mutable_tasks())["server"].add_devices();
        device.set_vendor("acme");
        device.set_type("gpu");
        device.set_name("x1");
        device.add_device_ids("0");
        device.add_device_ids("1");
    }

    static sdk::Mount mount() {
        sdk::Mount mount;
        mount.task_path = "/usr/gpu";
        mount.host_path = "/opt/gpu";
        return mount;
    }
    static Result<sdk::DeviceReservation> reserve_mount(const model::AllocatedDeviceResource&) {
        sdk::DeviceReservation out;
        out.mounts.push_back(mount());
        return out;
    }
};

TEST_F(CapabilitiesTest, AUserIsMadeAndKeptByTheTask) {
    driver_->abilities.dynamic_workload_users = true;
    const auto user = started().user;
    EXPECT_TRUE(user == "nomad-80000" || user == "nomad-80001") << user;
    driver_->exit(driver_->started[0], 1);  // its files stay, and so does their owner
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 2; }));
    boot();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->handles.size() == 1; }));
    {
        std::lock_guard lock(driver_->mutex);
        EXPECT_EQ(driver_->tasks.begin()->second.config.user, user);
        EXPECT_EQ(driver_->handles[0].config.user, user);
    }
    // The pool of this agent knows that: of its two ids one is left, and is given once.
    auto second = make_alloc(), third = make_alloc();
    agent_->registry->apply({{alloc_.id(), 10}, {second.id(), 10}}, {second});
    ASSERT_TRUE(agent_->wait_status(second.id(), "running"));
    {
        std::lock_guard lock(driver_->mutex);
        EXPECT_NE(driver_->tasks.at(driver_->started[2]).config.user, user);
    }
    agent_->registry->apply({{alloc_.id(), 10}, {second.id(), 10}, {third.id(), 10}}, {third});
    ASSERT_TRUE(agent_->wait(third.id(), [](const model::Allocation& update) {
        const auto task = update.task_states().find("server");
        return task != update.task_states().end() &&
               std::any_of(task->second.events().begin(), task->second.events().end(), [](const auto& e) {
                   return e.display_message().find("no user ID is available for the task") !=
                          std::string::npos;
               });
    }));
}
TEST_F(CapabilitiesTest, AUserOfTheJobsOwnIsFine) {
    driver_->abilities.dynamic_workload_users = true;
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->set_user("nobody");
    EXPECT_EQ(started().user, "nobody");
}
TEST_F(CapabilitiesTest, AnImageHasPathsOfItsOwn) {
    driver_->abilities.fs_isolation = sdk::FsIsolation::Image;
    const auto env = started().env;
    EXPECT_EQ(env.at("NOMAD_ALLOC_DIR"), "/alloc");
    EXPECT_EQ(env.at("NOMAD_TASK_DIR"), "/local");
    EXPECT_EQ(env.count("PATH"), 0u);
    // Its users have numbers that nobody here knows: they may write, behind a directory that is root's alone.
    const auto mode = [this](const std::string& inside) {
        struct stat st {};
        EXPECT_EQ(::stat((dir_ + "/alloc/" + alloc_.id() + "/server" + inside).c_str(), &st), 0);
        return st.st_mode & 07777;
    };
    EXPECT_EQ(mode(""), 0700u);
    for (const char* inside : {"/local", "/secrets"}) EXPECT_EQ(mode(inside), 0777u) << inside;
}
// Whatever a task has put there meanwhile: it is replaced, not followed, and no driver is told that place.
TEST_F(CapabilitiesTest, DriversOfOtherSdksFindTheOutputAmongTheAllocationsLogs) {
    const char* build = ::getenv("DROVER_BUILD_DIR");
    if (build == nullptr) GTEST_SKIP() << "DROVER_BUILD_DIR is not set";
    auto logd = open_logd(build, dir_);
    ASSERT_TRUE(logd) << logd.error().message();
    driver_->abilities.self_contained = false;
    boot(logd->get());
    give();
    const std::string logs = dir_ + "/alloc/" + alloc_.id() + "/alloc/logs/", name = ".server.stdout.fifo";
    const std::string told = dir_ + "/fifos/" + alloc_.id() + "/" + name, precious = dir_ + "/precious";
    ASSERT_TRUE(write_file(precious, "mine"));
    for (size_t start = 1; start <= 2; ++start) {
        ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == start; }));
        {
            std::lock_guard lock(driver_->mutex);
            EXPECT_EQ(driver_->tasks.at(driver_->started.back()).config.stdout_path, told);
        }
        for (const auto& path : {told, logs + name}) {
            const UniqueFd writer(::open(path.c_str(), O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
            ASSERT_TRUE(writer) << path;
            ASSERT_TRUE(write_all(writer.get(), "hello\n"));
        }
        ASSERT_EQ(::unlink((logs + name).c_str()), 0);
        ASSERT_EQ(::symlink(precious.c_str(), (logs + name).c_str()), 0);
        if (start == 1) driver_->exit(driver_->started[0], 1);
    }
    driver_->die();
    driver_->come_back();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->handles.size() == 1; }));
    {
        std::lock_guard lock(driver_->mutex);
        EXPECT_EQ(driver_->handles[0].config.stdout_path, told);
    }
    EXPECT_TRUE((*logd)->flush(alloc_.id() + "/server/stdout", 10 * kSecond));
    EXPECT_EQ(*read_file(logs + "server.stdout.0"), "hello\nhello\nhello\nhello\n");
    EXPECT_EQ(*read_file(precious), "mine");

    agent_->registry->apply({}, {});  // nobody wants it any more
    EXPECT_TRUE(test_support::eventually([&] { return !agent_->registry->find(alloc_.id()); }));
    EXPECT_TRUE(list_dir(dir_ + "/fifos")->empty());
    agent_.reset();
    EXPECT_TRUE((*logd)->shutdown());
}
TEST_F(CapabilitiesTest, FifosOfAnEarlierVersionStayWhereTheyAre) {
    const char* build = ::getenv("DROVER_BUILD_DIR");
    ASSERT_NE(build, nullptr);
    auto logd = open_logd(build, dir_);
    ASSERT_TRUE(logd) << logd.error().message();
    boot(logd->get());
    const std::string folder = dir_ + "/fifos/" + alloc_.id();
    add_task(alloc_, "new");
    ASSERT_TRUE(make_dirs(folder, 0700));
    ASSERT_EQ(::mkfifo((folder + "/server.stdout").c_str(), 0600), 0);
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 2; }));
    agent_.reset();
    std::set<std::string> told;
    for (const auto& [id, task] : driver_->tasks) told.insert(task.config.stdout_path.substr(folder.size()));
    EXPECT_EQ(told, (std::set<std::string>{"/server.stdout", ".new.stdout"}));
    EXPECT_TRUE((*logd)->shutdown());
}
TEST_F(CapabilitiesTest, DevicesGoIntoTheConfig) {
    give_devices();
    std::vector<std::string> asked;
    driver_->reserve = [&](const model::AllocatedDeviceResource& given) -> Result<sdk::DeviceReservation> {
        asked.assign(given.device_ids().begin(), given.device_ids().end());
        sdk::DeviceReservation out;
        out.env["GPUS"] = "0,1";
        out.mounts.push_back(mount());
        out.devices.push_back({"/dev/gpu0", "/dev/gpu0", "rw"});
        return out;
    };
    const auto config = started();
    EXPECT_EQ(asked, (std::vector<std::string>{"0", "1"}));
    EXPECT_EQ(config.env.at("GPUS"), "0,1");
    EXPECT_EQ(config.device_env.at("GPUS"), "0,1");
    ASSERT_EQ(config.mounts.size(), 1u);
    EXPECT_EQ(config.mounts[0].host_path, "/opt/gpu");
    ASSERT_EQ(config.devices.size(), 1u);
    EXPECT_EQ(config.devices[0].task_path, "/dev/gpu0");
}
TEST_F(CapabilitiesTest, DevicesAreInTheConfigThatRecoversTheTask) {
    give_devices();
    int asked = 0;
    driver_->reserve = [&](const auto&) -> Result<sdk::DeviceReservation> {
        sdk::DeviceReservation out;
        out.env["GPUS"] = fmt::format("answer {}", ++asked);
        out.mounts.push_back(mount());
        out.mounts.back().read_only = true;
        out.mounts.back().propagation_mode = "host-to-task";
        out.devices.push_back({"/dev/gpu0", "/dev/gpu0", "rw"});
        return out;
    };
    const auto before = started();
    const auto compare = [&](size_t handles) {
        ASSERT_TRUE(driver_->wait_until([&] { return driver_->handles.size() == handles; }));
        std::lock_guard lock(driver_->mutex);
        const auto& after = driver_->handles.back().config;
        EXPECT_EQ(after.env, before.env);
        EXPECT_EQ(after.device_env, before.device_env);
        EXPECT_EQ(after.mounts, before.mounts);
        EXPECT_EQ(after.devices, before.devices);
    };
    driver_->die();
    driver_->come_back();
    compare(1);
    boot();
    compare(2);
    EXPECT_EQ(asked, 1) << "the device plugin is not asked again";
}
TEST_F(CapabilitiesTest, ADevicePluginsRefusalIsTheTasks) {
    give_devices();
    driver_->reserve = [](const auto&) -> Result<sdk::DeviceReservation> {
        return make_error(Code::Internal, "busy");
    };
    expect_refused("failed to reserve device acme/gpu/x1 [0, 1]: busy");
}
TEST_F(CapabilitiesTest, MountsAreForDriversThatHaveThem) {
    give_devices();
    driver_->abilities.accepts_mounts = false;
    driver_->abilities.fs_isolation = sdk::FsIsolation::Image;
    driver_->reserve = reserve_mount;
    expect_refused("it needs mounts, which driver \"fake\" does not support");
}
TEST_F(CapabilitiesTest, ATaskWithoutIsolationNeedsNoMountsForItsDevices) {
    give_devices();
    driver_->abilities.accepts_mounts = false;
    driver_->reserve = reserve_mount;
    EXPECT_EQ(started().mounts.size(), 1u);  // the driver may look where the files are
}

}  // namespace
}  // namespace drover::agent
