// SPDX-License-Identifier: Apache-2.0
// Docker tasks that want out or go wrong, as limits_test.cpp has them for the drivers of processes: what they may take,
// programs that cannot run, output without bound, registries that do not answer. And what a job may set beside.
#include <netinet/in.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "drivers/docker/engine.h"
#include "drivers/docker/pause_image.h"
#include "tests/conformance/driver_fixture.h"

namespace drover::conformance {
namespace {

class DockerLimitsTest : public DriverTest {};

// A program that the kernel refuses when the container is made already: it has started, by the daemon, and says itself
// why it ended.
TEST_P(DockerLimitsTest, AProgramOfAnotherMachineOrWithoutThePermissionSaysSo) {
    // For MIPS.
    const std::string elf = "\x7f" "ELF\x02\x01\x01" + std::string(9, '\0') + std::string("\x02\x00\x08\x00", 4);
    for (const auto& [name, mode] : {std::pair("mips", 0755), std::pair("data", 0644)}) {
        ASSERT_OK(write_file(alloc_ + "/web/local/" + name, elf + std::string(100, '\0'), static_cast<mode_t>(mode)));
        ASSERT_EQ(::chmod((alloc_ + "/web/local/" + name).c_str(), static_cast<mode_t>(mode)), 0);
    }
    auto refused = plugin_->start_task(task({{"command", "/local/data"}}));
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("permission denied"), std::string::npos) << refused.error().message();
    EXPECT_EQ(refused.error().retry(), Retry::No);
    sdk::TaskConfig config = task({{"command", "/local/mips"}});
    ASSERT_OK(plugin_->start_task(config));
    auto exit = plugin_->wait_task(config.id, 20 * kSecond);
    ASSERT_OK(exit);
    EXPECT_FALSE(exit->successful());
    const std::string said = read_file(err_path()).value();
    EXPECT_NE(said.find("exec format error"), std::string::npos) << said;
}

TEST_P(DockerLimitsTest, AForkBombStaysWithinItsLimit) {
    sdk::TaskConfig config =
        task({{"command", "/bin/sh"}, {"args", Value::List{"-c", kForkBomb}}, {"pids_limit", 40}});
    ASSERT_OK(plugin_->start_task(config));
    ASSERT_TRUE(says("up"));
    std::string group;
    const bool unified = cgroup::mounted().version == cgroup::Version::V2;
    for (const std::string& line :
         split(read_file(fmt::format("/proc/{}/cgroup", task_pid(config.id))).value(), '\n'))
        if (const size_t at = line.find(unified ? "0::" : ":pids:"); at != std::string::npos)
            group = unified ? "/sys/fs/cgroup" + line.substr(at + 3) : "/sys/fs/cgroup/pids" + line.substr(at + 6);
    ASSERT_FALSE(group.empty());
    EXPECT_TRUE(eventually([&] { return read_file(group + "/pids.events").value_or("max 0\n") != "max 0\n"; }));
    EXPECT_EQ(trim(read_file(group + "/pids.max").value_or("")), "40");
    // The kernel counts a fork before it refuses it, and each of the 40 may be at that point.
    for (int i = 0; i < 50; ++i)
        EXPECT_LE(parse_int(trim(read_file(group + "/pids.current").value_or("99"))).value_or(99), 2 * 40);
    ASSERT_OK(plugin_->stop_task(config.id, 0, ""));
    EXPECT_TRUE(eventually([&] { return read_file(group + "/cgroup.procs").value_or("").empty(); }));
}

// The daemon keeps 64 MB of such a line in pieces and hands on what it can
// (docs/reference/drivers/docker.md); but nobody grows, and the end is told as it was.
TEST_P(DockerLimitsTest, OutputMayBeOneLineOfAGigabyteOrNone) {
    // BusyBox's head and tr work byte by byte, so they only produce a megabyte, which cat repeats.
    sdk::TaskConfig config = shell(
        "head -c 1000000 /dev/zero | tr '\\0' x >/tmp/x; cat $(seq 1000 | sed 's,.*,/tmp/x,') || exit 1; "
        "exec >&-; echo closed >&2; exit 5");
    ASSERT_EQ(::unlink(out_path().c_str()), 0);
    ASSERT_EQ(::mkfifo(out_path().c_str(), 0600), 0);
    UniqueFd reader(::open(out_path().c_str(), O_RDWR | O_CLOEXEC | O_NONBLOCK));
    ASSERT_TRUE(reader);
    ASSERT_GT(::fcntl(reader.get(), F_SETPIPE_SZ, 1 << 20), 0);  // each poll may read only one pipe buffer
    ASSERT_OK(plugin_->start_task(config));
    std::vector<char> buffer(1 << 20);
    uint64_t bytes = 0;
    EXPECT_TRUE(test_support::eventually_within(std::chrono::minutes(5), [&] {
        for (ssize_t n; (n = ::read(reader.get(), buffer.data(), buffer.size())) > 0;)
            bytes += static_cast<uint64_t>(n);
        // The exit is reported before the end of the log if that takes long to drain.
        return read_file(err_path()).value_or("").find("closed\n") != std::string::npos &&
               plugin_->inspect_task(config.id)->state == sdk::TaskState::Exited;
    }));
    EXPECT_EQ(plugin_->wait_task(config.id, 20 * kSecond)->exit_code, 5);
    EXPECT_GT(bytes, 64'000'000u);
    for (const std::string& line : split(read_file(fmt::format("/proc/{}/status", plugin_->pid())).value(), '\n'))
        if (starts_with(line, "VmHWM:")) {
            EXPECT_LT(std::strtol(line.c_str() + 6, nullptr, 10), 64 << 10) << line;
        }
}

// A registry that takes a connection and says nothing.
TEST_P(DockerLimitsTest, APullThatDoesNotGoOnEndsAndSaysWhichLimitItWas) {
    UniqueFd silent(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    ASSERT_EQ(::bind(silent.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
    ASSERT_EQ(::listen(silent.get(), 16), 0);
    ASSERT_EQ(::getsockname(silent.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    const std::string image = fmt::format("127.0.0.1:{}/silent:1", ntohs(address.sin_port));
    auto refusal = [&](Value::Map more) {
        more.insert_or_assign("image", image);
        auto started = plugin_->start_task(task(std::move(more)));
        EXPECT_FALSE(started);
        if (!started) {
            EXPECT_EQ(started.error().retry(), Retry::Yes);
        }
        return started ? "" : started.error().message();
    };
    EXPECT_NE(refusal({{"image_pull_timeout", "300ms"}}).find("not finished within image_pull_timeout (300ms)"),
              std::string::npos);
    launch({{"pull_activity_timeout", "200ms"}});
    const std::string message = refusal({});
    EXPECT_NE(message.find("pull " + image), std::string::npos) << message;
    EXPECT_NE(message.find("200ms"), std::string::npos) << message;
}

TEST_P(DockerLimitsTest, GivesTheContainerWhatTheJobSaysOfTheMachinesSide) {
    launch({{"allowed_modes", Value::Map{{"uts", Value::List{"host"}}}}});
    ASSERT_OK(make_dirs(alloc_ + "/web/local/shared", 0777));
    sdk::TaskConfig config = task(
        {{"command", "/bin/sh"},
         {"args", Value::List{"-c", "cat /proc/self/oom_score_adj; id -G; cat /proc/sys/kernel/hostname; "
                                    "[ -c /dev/nothing ] && echo device; "
                                    "grep -c ' /shared .* shared:' /proc/self/mountinfo; "
                                    "readlink /proc/self/ns/cgroup; read line; echo got $line"}},
         {"oom_score_adj", 77},
         {"group_add", Value::List{"4242"}},
         {"uts_mode", "host"},
         {"cgroupns", "host"},
         {"interactive", true},
         {"cpu_hard_limit", true},
         {"cpu_cfs_period", 50000},
         {"devices", Value::List{Value::Map{{"host_path", "/dev/null"}, {"container_path", "/dev/nothing"}}}},
         {"mount", Value::List{Value::Map{{"type", "bind"},
                                          {"source", "local/shared"},
                                          {"target", "/shared"},
                                          {"bind_options", Value::Map{{"propagation", "rprivate"}}}}}}});
    config.resources.linux_resources.compute_fraction = 0.5;
    ASSERT_OK(plugin_->start_task(config));
    char host[256] = {}, space[64] = {};
    ASSERT_EQ(::gethostname(host, sizeof host - 1), 0);
    ASSERT_GT(::readlink("/proc/self/ns/cgroup", space, sizeof space - 1), 0);
    ASSERT_TRUE(says(space));
    EXPECT_EQ(out(), fmt::format("77\n0 4242\n{}\ndevice\n0\n{}\n", host, space));
    const pid_t pid = task_pid(config.id);
    drivers::Engine engine(Dockerd::get().socket());
    if (cgroup::mounted().version == cgroup::Version::V1) {
        for (const std::string& line : split(read_file(fmt::format("/proc/{}/cgroup", pid)).value(), '\n')) {
            const size_t at = line.find(":cpu");
            if (at == std::string::npos || line.find("cpuset") != std::string::npos) continue;
            const std::string group = "/sys/fs/cgroup/cpu" + line.substr(line.rfind(':') + 1);
            EXPECT_EQ(read_file(group + "/cpu.cfs_period_us").value_or(""), "50000\n");
            EXPECT_EQ(parse_int(trim(read_file(group + "/cpu.cfs_quota_us").value_or(""))),
                      25000 * ::sysconf(_SC_NPROCESSORS_ONLN));
        }
    }
}

TEST_P(DockerLimitsTest, PathsOfTheMachineAreForAgentsThatEnableVolumes) {
    ASSERT_OK(write_file(dir_ + "/outside", "outside\n", 0644));
    launch({{"volumes", Value::Map{{"enabled", true}}}});
    const std::string script =
        "cat /host/outside /proc/1/comm; df -k /dev/shm | awk 'END { print $2 }'; echo end";
    ASSERT_OK(plugin_->start_task(task({{"command", "/bin/sh"},
                                        {"args", Value::List{"-c", script}},
                                        {"init", true},
                                        {"shm_size", 2 << 20},
                                        {"volumes", Value::List{dir_ + ":/host:ro"}}})));
    ASSERT_TRUE(says("end\n"));
    EXPECT_EQ(out(), "outside\ndocker-init\n2048\nend\n");
}

TEST_P(DockerLimitsTest, AnOperatorsImageMayHoldTheNetwork) {
    drivers::Engine engine(Dockerd::get().socket());
    ASSERT_OK(engine.import(drivers::pause_image_tar(), "drover-test/infra", "1", {"ENTRYPOINT [\"/pause\"]"}));
    launch({{"infra_image", "drover-test/infra:1"}});
    auto network = plugin_->create_network("alloc-1", "");
    ASSERT_OK(network);
    auto container = engine.inspect(network->network.labels.at("docker_sandbox_container_id"));
    ASSERT_OK(container);
    EXPECT_EQ(container->image_id, *engine.image_id("drover-test/infra:1"));
    EXPECT_TRUE(container->running);
    ASSERT_OK(plugin_->destroy_network("alloc-1", network->network));
    ASSERT_OK(engine.remove_image("drover-test/infra:1"));
    launch({{"infra_image", "127.0.0.1:9/no/such:1"}});
    auto refused = plugin_->create_network("alloc-1", "");
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("pull 127.0.0.1:9/no/such:1: "), std::string::npos)
        << refused.error().message();
}

INSTANTIATE_TEST_SUITE_P(Drivers, DockerLimitsTest, ::testing::Values(kDocker),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace drover::conformance
