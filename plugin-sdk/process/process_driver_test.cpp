// SPDX-License-Identifier: Apache-2.0
// A driver that is written with ProcessDriver and process_spec() alone, in this process: its tasks, and what is
// executed beside them, are in the network of their allocation and run as the job's user. Needs root.
#include "drover/process_driver.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <future>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cgroup/cgroup.h"
#include "tests/support/eventually.h"
#include "tests/support/privileges.h"

namespace drover::sdk {
namespace {

// A task says which network it is in, and again at its end, which a file brings.
class ShellDriver final : public ProcessDriver {
 public:
    std::string name() const override { return driver_name; }
    std::string version() const override { return "1.0.0"; }
    Capabilities capabilities() const override { return able; }
    HclSpec task_config_schema() const override { return {}; }
    Fingerprint fingerprint() override { return {}; }
    using ProcessDriver::configure;
    using ProcessDriver::task_cgroup;
    std::string driver_name = "shell";
    Status cleaned;
    Capabilities able;
    std::string says = "readlink /proc/self/ns/net";
    std::shared_future<void> held;  // prepare() takes as long
    std::promise<void> prepares;
    bool keeps_job_env = true;
    std::optional<std::vector<int>> delivered;  // if set, deliver_signal() only records here

 private:
    Status cleanup(const std::string& /*task_id*/) override { return cleaned; }
    Result<ProcessSpec> prepare(const TaskConfig& config) override {
        if (held.valid()) {
            prepares.set_value();
            held.wait();
        }
        ProcessSpec spec = process_spec(config);
        if (!keeps_job_env) spec.env.clear();
        spec.command = "/bin/sh";
        spec.args = {"-c", says + "; while [ ! -e end ]; do sleep 0.02; done"};
        return spec;
    }
    Result<ExecProgram> exec_program(const ProcessTask& task, const ExecRequest& request) override {
        return task.exec_program(request.command);
    }
    Status deliver_signal(const ProcessTask& task, int number, SignalTarget target) override {
        if (!delivered) return ProcessDriver::deliver_signal(task, number, target);
        delivered->push_back(number);
        return {};
    }
};

std::string network_of(const std::string& pid) {
    char text[64] = {};
    EXPECT_GT(::readlink(fmt::format("/proc/{}/ns/net", pid).c_str(), text, sizeof text - 1), 0);
    return text;
}

class ProcessDriverTest : public ::testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        char name[] = "/tmp/drover-driver-XXXXXX";
        dir_ = ::mkdtemp(name);
        ASSERT_EQ(::chmod(name, 0711), 0);  // tasks may be other users
        cgroup_ = "drover-test-" + short_id(new_uuid());
        ASSERT_TRUE(make_dirs(dir_ + "/alloc/t", 0755));
        config_.id = "alloc/t/1";
        config_.name = "t";
        config_.alloc_dir = dir_ + "/alloc";
        config_.env = {{"PATH", "/usr/bin:/bin"}};
        config_.stdout_path = config_.stderr_path = dir_ + "/out";
        ASSERT_TRUE(write_file(dir_ + "/out", ""));
        revive();
    }
    void TearDown() override {
        if (dir_.empty()) return;
        EXPECT_TRUE(driver_->destroy_task(config_.id, Force::Yes));
        EXPECT_EQ(driver_->inspect_task(config_.id).error().code(), Code::NotFound);
        driver_.reset();
        if (auto group = cgroup::Cgroup::open(cgroup_); group && group->exists()) {
            EXPECT_TRUE(group->remove(5 * kSecond));
        }
        EXPECT_TRUE(remove_tree(dir_));
    }
    // As a plugin that was killed: all that is in memory is gone.
    void revive() {
        driver_ = std::make_unique<ShellDriver>();
        driver_->attach({.task_state_dir = dir_ + "/tasks", .cgroup_parent = cgroup_, .emit_event = nullptr});
    }
    std::string said() {
        const std::string path = dir_ + "/out";
        EXPECT_TRUE(test_support::eventually([&] { return ends_with(read_file(path).value_or(""), "\n"); }));
        return std::string(trim(read_file(path).value_or("")));
    }
    std::string executed() {
        auto output = driver_->exec_task(config_.id, {"/usr/bin/readlink", "/proc/self/ns/net"}, 10 * kSecond);
        EXPECT_TRUE(output) << output.error().message();
        return output ? std::string(trim(output->stdout_bytes)) : "";
    }
    int end_code() {
        EXPECT_TRUE(write_file(dir_ + "/alloc/t/end", ""));
        std::promise<int> code;
        EXPECT_TRUE(driver_->wait_task(config_.id, [&](const ExitResult& exit) { code.set_value(exit.exit_code); }));
        return code.get_future().get();
    }

    std::string dir_, cgroup_;
    TaskConfig config_;
    std::unique_ptr<ShellDriver> driver_;
};

TEST_F(ProcessDriverTest, AnIsolatedJobReachesNoRootProcess) {
    config_.isolation = Isolation::Baseline;
    config_.env["LD_DEBUG_OUTPUT"] = dir_ + "/debug";
    const auto refused = driver_->start_task(config_);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("RuntimeDriver"), std::string::npos);

    driver_->keeps_job_env = false;
    const auto started = driver_->start_task(config_);
    ASSERT_TRUE(started);
    revive();
    ASSERT_TRUE(driver_->recover_task(started->handle));
    const auto executed = driver_->exec_task(config_.id, {"/usr/bin/id"}, 0);
    ASSERT_FALSE(executed);
    EXPECT_EQ(executed.error().code(), Code::PermissionDenied);
}

TEST_F(ProcessDriverTest, TheSignalHookGetsEachSignalOnceAndTheTimeoutStillKills) {
    driver_->delivered.emplace();
    ASSERT_TRUE(driver_->start_task(config_));
    EXPECT_TRUE(driver_->signal_task(config_.id, "SIGHUP"));
    auto patient = std::async([&] { return driver_->stop_task(config_.id, kMinute, "SIGTERM"); });
    const std::string marker = dir_ + "/tasks/" + task_dir_name(config_.id) + "/stop-signal-15";
    EXPECT_TRUE(test_support::eventually([&] { return path_exists(marker); }));
    EXPECT_TRUE(driver_->stop_task(config_.id, 10 * kMillisecond, "SIGTERM"));
    EXPECT_TRUE(patient.get());
    EXPECT_EQ(*driver_->delivered, std::vector({SIGHUP, SIGTERM}));
    EXPECT_EQ(driver_->inspect_task(config_.id)->exit.signal, SIGKILL);
}

TEST_F(ProcessDriverTest, TasksAndWhatIsExecutedBesideThemAreInTheAllocationsNetwork) {
    int ready[2];
    ASSERT_EQ(::pipe(ready), 0);
    const pid_t holder = ::fork();
    if (holder == 0) {
        const char made = ::unshare(CLONE_NEWNET) == 0 ? 'y' : 'n';
        static_cast<void>(!::write(ready[1], &made, 1));
        for (;;) ::pause();
    }
    char made = 0;
    ASSERT_EQ(::read(ready[0], &made, 1), 1);
    for (int fd : ready) ::close(fd);
    ASSERT_EQ(made, 'y') << "no network namespaces";
    const std::string network = network_of(std::to_string(holder));
    ASSERT_NE(network, network_of("self"));

    config_.network_isolation = NetworkIsolation{
        NetworkMode::Group, fmt::format("/proc/{}/ns/net", holder), {}, std::nullopt};
    auto started = driver_->start_task(config_);
    EXPECT_TRUE(started) << started.error().message();
    EXPECT_EQ(said(), network);
    EXPECT_EQ(executed(), network);
    // Whoever made the network may be gone, and so may the plugin: the task is where it was.
    ::kill(holder, SIGKILL);
    ASSERT_EQ(::waitpid(holder, nullptr, 0), holder);
    revive();
    TaskHandle handle;
    handle.config.id = config_.id;
    ASSERT_TRUE(driver_->recover_task(handle));
    EXPECT_EQ(executed(), network);
    EXPECT_EQ(end_code(), 0);
}

TEST_F(ProcessDriverTest, ANetworkThatIsGoneFailsTheStartAndNamesIt) {
    config_.network_isolation = NetworkIsolation{NetworkMode::Group, dir_ + "/no-network", {}, std::nullopt};
    auto started = driver_->start_task(config_);
    ASSERT_FALSE(started);
    EXPECT_NE(started.error().message().find("join network namespace"), std::string::npos) << started.error().message();
}

TEST_F(ProcessDriverTest, OtherwiseTheyAreInTheMachines) {
    config_.network_isolation = NetworkIsolation{NetworkMode::Host, "", {}, std::nullopt};
    auto started = driver_->start_task(config_);
    ASSERT_TRUE(started) << started.error().message();
    EXPECT_EQ(said(), network_of("self"));
    EXPECT_EQ(executed(), network_of("self"));
    EXPECT_EQ(end_code(), 0);
}

// Both can be read by everybody, and the id is the way to the allocation's files.
TEST_F(ProcessDriverTest, NeitherCommandLineNorCgroupTellsTheAllocationsWholeId) {
    const std::string alloc = new_uuid();
    config_.id = alloc + "/t/1";
    driver_->says = "cat /proc/$PPID/cmdline /proc/$PPID/cgroup /proc/$$/cgroup | tr '\\000\\n' '  '; echo";
    const auto started = driver_->start_task(config_);
    ASSERT_TRUE(started) << started.error().message();
    const std::string text = said();
    EXPECT_NE(text.find("drover-shim run "), std::string::npos) << text;
    EXPECT_NE(text.find("/" + short_id(alloc) + "%2Ft%2F1"), std::string::npos) << text;
    EXPECT_EQ(text.find(alloc), std::string::npos) << text;
    EXPECT_EQ(driver_->task_cgroup(config_.id), cgroup_ + "/" + short_id(alloc) + "%2Ft%2F1");
    const std::string whole = cgroup_ + "/" + alloc + "%2Ft%2F2";  // as earlier versions have named it
    ASSERT_TRUE(cgroup::Cgroup::create(whole));
    EXPECT_EQ(driver_->task_cgroup(alloc + "/t/2"), whole);
    EXPECT_EQ(end_code(), 0);
}

TEST_F(ProcessDriverTest, TasksRunAsTheJobsUser) {
    driver_->says = "echo $(id -u):$(id -g)";
    driver_->able.dynamic_workload_users = true;
    config_.user = "no-such-user";
    const auto refused = driver_->start_task(config_);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "user \"no-such-user\" does not exist on this machine");
    for (const auto& [user, ids] : std::map<std::string, std::string>{
             {"", "0:0"}, {"nobody", "65534:65534"}, {"54321:7", "54321:7"}, {"nomad-80123", "80123:80123"}}) {
        config_.user = user;
        ASSERT_TRUE(write_file(dir_ + "/out", ""));
        const auto started = driver_->start_task(config_);
        ASSERT_TRUE(started) << user << ": " << started.error().message();
        EXPECT_EQ(said(), ids) << user;
        ASSERT_TRUE(driver_->destroy_task(config_.id, Force::Yes));
    }
}

// The host that asked for the start has died; the next one asks before there is anything to be found.
TEST_F(ProcessDriverTest, AStartUnderWayIsTakenOver) {
    std::promise<void> go;
    driver_->held = go.get_future().share();
    auto started = std::async(std::launch::async, [&] { return driver_->start_task(config_); });
    driver_->prepares.get_future().wait();
    auto recovered = std::async(std::launch::async, [&] { return driver_->recover_task({.config = config_}); });
    EXPECT_EQ(recovered.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);
    go.set_value();
    EXPECT_TRUE(started.get());
    EXPECT_TRUE(recovered.get());
    EXPECT_EQ(end_code(), 0);
}

TEST_F(ProcessDriverTest, AStartUnderWayIsEndedWithItsTask) {
    std::promise<void> go;
    driver_->held = go.get_future().share();
    auto started = std::async(std::launch::async, [&] { return driver_->start_task(config_); });
    driver_->prepares.get_future().wait();
    auto destroyed = std::async(std::launch::async, [&] { return driver_->destroy_task(config_.id, Force::Yes); });
    EXPECT_EQ(destroyed.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);
    go.set_value();
    EXPECT_TRUE(destroyed.get());
    started.wait();
    EXPECT_EQ(driver_->inspect_task(config_.id).error().code(), Code::NotFound);
    EXPECT_EQ(list_dir(dir_ + "/tasks")->size(), 2u);  // the shim's program and the index
    EXPECT_EQ(driver_->stored_task_ids().value(), std::vector<std::string>());
}

TEST_F(ProcessDriverTest, ATaskThatIsStoppedDuringPrepareIsNotLaunched) {
    std::promise<void> go;
    driver_->held = go.get_future().share();
    std::stop_source stop;
    auto started = std::async(std::launch::async, [&] {
        const ScopedCall call({stop.get_token()});
        return driver_->start_task(config_);
    });
    driver_->prepares.get_future().wait();
    stop.request_stop();
    go.set_value();
    const auto result = started.get();
    ASSERT_FALSE(result);
    EXPECT_EQ(result.error().code(), Code::Cancelled);
    EXPECT_EQ(read_file(dir_ + "/out").value(), "");
    EXPECT_EQ(driver_->stored_task_ids().value(), std::vector<std::string>());
}

TEST_F(ProcessDriverTest, ListsOnlyItsOwnTasksUntilTheyAreCleanedUp) {
    const std::vector<std::string> own = {config_.id}, none;
    ASSERT_TRUE(driver_->start_task(config_));
    revive();
    EXPECT_EQ(driver_->stored_task_ids().value(), own);

    ShellDriver other_driver, other_agent;
    other_driver.driver_name = "other";
    other_driver.attach({.task_state_dir = dir_ + "/tasks", .cgroup_parent = "", .emit_event = nullptr});
    EXPECT_EQ(other_driver.stored_task_ids().value(), none);
    other_agent.attach({.task_state_dir = dir_ + "/other", .cgroup_parent = "", .emit_event = nullptr});
    other_agent.configure(dir_ + "/tasks", std::nullopt);
    EXPECT_EQ(other_agent.stored_task_ids().value(), none);

    // Older versions wrote no index.
    ASSERT_TRUE(remove_tree(dir_ + "/tasks/.index"));
    EXPECT_EQ(driver_->stored_task_ids().value(), none);
    ASSERT_TRUE(driver_->recover_task({.config = config_}));
    revive();
    EXPECT_EQ(driver_->stored_task_ids().value(), own);

    driver_->cleaned = Error(Code::Unavailable, "the volume is busy");
    EXPECT_FALSE(driver_->destroy_task(config_.id, Force::Yes));
    EXPECT_EQ(driver_->stored_task_ids().value(), own);
    driver_->cleaned = {};
    EXPECT_TRUE(driver_->destroy_task(config_.id, Force::Yes));
    EXPECT_EQ(driver_->stored_task_ids().value(), none);
}

}  // namespace
}  // namespace drover::sdk
