// SPDX-License-Identifier: Apache-2.0
// What only raw_exec or only exec promises: how a task is isolated, what it sees, and crashes in the middle of a start.
#include "tests/conformance/driver_fixture.h"

namespace drover::conformance {
namespace {

std::string link_of(const std::string& path) {
    char target[256] = {};
    ssize_t n = ::readlink(path.c_str(), target, sizeof target - 1);
    return n > 0 ? std::string(target, static_cast<size_t>(n)) : "";
}

class RawExecTest : public DriverTest {};
class ExecTest : public DriverTest {};

TEST_P(RawExecTest, IsOffUnlessEnabled) {
    launch({});
    auto fingerprint = plugin_->fingerprint();
    ASSERT_OK(fingerprint);
    EXPECT_EQ(fingerprint->health, sdk::Health::Undetected);
    EXPECT_EQ(fingerprint->description, "disabled: needs enabled = true in the config of plugin \"raw_exec\"");
    auto started = plugin_->start_task(shell("exit 0"));
    ASSERT_FALSE(started);
    EXPECT_NE(started.error().message().find("raw_exec is disabled"), std::string::npos);
}

TEST_P(RawExecTest, RunsInTheTasksDirectoryWithExactlyItsEnvironment) {
    sdk::TaskConfig config =
        task({{"command", "/bin/sh"},
              {"args",
               Value::List{
                   "-c", "pwd; env | sort; id -un; ulimit -n >/dev/null; grep -E 'Sig(Blk|Ign)' /proc/self/status"}}});
    config.user = "nobody";
    config.env = {{"A", "x y"}};
    ASSERT_OK(plugin_->start_task(config));
    EXPECT_EQ(plugin_->wait_task(config.id, 20 * kSecond)->exit_code, 0);
    EXPECT_EQ(out(), "" + alloc_ + "/web\nA=x y\nPWD=" + alloc_ +
                         "/web\nnobody\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000000000\n");
}

TEST_P(RawExecTest, TakesVariablesAwayThatTheOperatorOrTheJobDenies) {
    Value::Map plugin = GetParam().config;
    plugin["denied_envvars"] = Value::List{"AWS_*"};
    launch(plugin);
    sdk::TaskConfig config =
        task({{"command", "/usr/bin/env"}, {"denied_envvars", Value::List{"*_TOKEN", "EXACT"}}});
    config.env = {{"AWS_KEY", "1"}, {"MY_TOKEN", "2"}, {"EXACT", "3"}, {"EXACTLY", "4"}, {"TOKEN_OF", "5"}};
    ASSERT_OK(plugin_->start_task(config));
    EXPECT_EQ(plugin_->wait_task(config.id, 20 * kSecond)->exit_code, 0);
    EXPECT_EQ(out(), "EXACTLY=4\nTOKEN_OF=5\n");
}

TEST_P(RawExecTest, DeniesItsOwnUserToJobsThatNameNone) {
    Value::Map plugin = GetParam().config;
    plugin["denied_host_uids"] = std::to_string(::geteuid());
    launch(plugin);
    auto started = plugin_->start_task(shell("exit 0"));
    ASSERT_FALSE(started);
    EXPECT_NE(started.error().message().find("denied_host_uids"), std::string::npos) << started.error().message();
}

TEST_P(RawExecTest, JoinsTheJobsCgroup) {
    Value::Map config{{"command", "/bin/sh"},
                      {"args", Value::List{"-c", "cat /proc/self/cgroup; echo up; sleep 3600"}}};
    // Paths with the mount point, from the root of the hierarchy, and without its slash are the same.
    const cgroup::Layout& layout = cgroup::mounted();
    const bool v1 = layout.version == cgroup::Version::V1;
    config["cgroup_v1_override"] =
        Value::Map{{"cpu", (v1 ? *layout.hierarchy("cpu") : "") + "/" + cgroup_ + "/custom"},
                   {"pids", cgroup_ + "/other"}};
    config["cgroup_v2_override"] = layout.root2 + "/" + cgroup_ + "/custom";
    config["pids_limit"] = 50;
    auto refused = plugin_->start_task(task(config));
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("/" + cgroup_ + "/custom does not exist"), std::string::npos)
        << refused.error().message();
    ASSERT_OK(cgroup::Cgroup::create(cgroup_ + "/custom"));
    ASSERT_OK(cgroup::Cgroup::create(cgroup_ + "/other", {.pids_max = 100}));
    sdk::TaskConfig in_group = task(config);
    ASSERT_OK(plugin_->start_task(in_group));
    ASSERT_TRUE(says("up"));
    const std::string name = "/" + sdk::task_dir_name(in_group.id);
    EXPECT_NE(out().find("/" + cgroup_ + "/custom" + name), std::string::npos) << out();
    EXPECT_EQ(out().find("/sys/fs/cgroup"), std::string::npos) << out();
    if (v1) {
        EXPECT_NE(out().find(":pids:/" + cgroup_ + "/other" + name), std::string::npos) << out();
        EXPECT_NE(out().find(":memory:/" + cgroup_ + name), std::string::npos) << out();  // not named: where it is else
        EXPECT_EQ(trim(read_file(cgroup::mounted().hierarchy("pids")->c_str() + ("/" + cgroup_) + "/other" + name +
                                 "/pids.max").value_or("")),
                  "50");
    }
    relaunch_after_kill();  // the successor knows where the groups are
    ASSERT_OK(plugin_->destroy_task(in_group.id, true));
    EXPECT_TRUE(cgroup::Cgroup::open(cgroup_ + "/custom")->remove(5 * kSecond));  // the job's own: left alone until now
    EXPECT_TRUE(cgroup::Cgroup::open(cgroup_ + "/other")->remove(5 * kSecond));
    if (!v1) return;
    auto refusal = [&](Value::Map override) {
        config["cgroup_v1_override"] = std::move(override);
        auto started = plugin_->start_task(task(config));
        EXPECT_FALSE(started);
        return started ? "" : started.error().message();
    };
    EXPECT_NE(refusal({{"gpu", "a"}})
                  .find("cgroup_v1_override: cgroup controller \"gpu\" is not mounted (mounted: "),
              std::string::npos);
    EXPECT_NE(refusal({{"cpu", "a/../../b"}}).find("the part \"..\" is not allowed"), std::string::npos);
    EXPECT_NE(refusal({{"cpu", "/"}}).find("cgroup_v1_override: cpu: expected a path, found \"/\""), std::string::npos);
}

TEST_P(ExecTest, IsolatesTheTask) {
    ASSERT_OK(write_file(alloc_ + "/web/secrets/key", "sesame\n", 0644));
    ASSERT_EQ(::chmod((alloc_ + "/web/secrets/key").c_str(), 0644), 0);
    sdk::TaskConfig config = shell(
        "id -un; cat /proc/1/comm; pwd; cat /secrets/key; "
        "for d in /usr /etc; do touch $d/x 2>/dev/null && echo wrote $d; done; "
        "for d in /local /tmp /alloc/data /secrets /dev/shm; do touch $d/x || echo cannot write $d; done; "
        "[ -e /home ] && echo sees /home; [ -e " +
        dir_ +
        " ] && echo sees the machine; "
        "[ -n \"$GOMAXPROCS\" ] && echo sees what the runtime was told; "
        "[ -e /dev/null ] && [ ! -e /dev/kmsg ] && echo devices; ls /proc | grep -c '^[0-9]'; "
        "grep -E 'CapEff|NoNewPrivs' /proc/self/status; echo $GREETING up; sleep 3600");
    ASSERT_OK(plugin_->start_task(config));
    ASSERT_TRUE(says("up"));
    auto lines = split(out(), '\n');
    EXPECT_EQ(lines[0], "nobody");
    EXPECT_EQ(lines[1], "sh");  // the task is its namespace's first process
    EXPECT_EQ(lines[2], "/");
    EXPECT_EQ(lines[3], "sesame");
    EXPECT_EQ(lines[4], "devices") << out();
    EXPECT_LE(parse_int(lines[5]).value_or(99), 4);
    EXPECT_EQ(lines[6], "CapEff:\t0000000000000400") << out();  // net_bind_service
    EXPECT_NE(out().find("hello up"), std::string::npos);
    EXPECT_TRUE(path_exists(alloc_ + "/web/local/x"));
    EXPECT_TRUE(path_exists(alloc_ + "/web/tmp/x"));

    std::string process = fmt::format("/proc/{}/", task_pid(config.id));
    for (const char* kind : {"mnt", "pid", "ipc"})
        EXPECT_NE(link_of(process + "ns/" + kind), link_of(std::string("/proc/self/ns/") + kind)) << kind;
    EXPECT_EQ(link_of(process + "ns/net"), link_of("/proc/self/ns/net"));
}

TEST_P(ExecTest, SharesNamespacesWhereThePluginOrTheJobSaysSo) {
    launch({{"default_pid_mode", "host"}, {"default_ipc_mode", "host"}});
    auto shared = [&](Value::Map more) {
        more["command"] = "/bin/sh";
        more["args"] = Value::List{"-c", "echo up; sleep 3600"};
        sdk::TaskConfig config = task(std::move(more));
        auto started = plugin_->start_task(config);
        EXPECT_TRUE(started && says("up"));
        std::string found;
        for (const char* kind : {"pid", "ipc"})
            if (link_of(fmt::format("/proc/{}/ns/{}", task_pid(config.id), kind)) ==
                link_of(std::string("/proc/self/ns/") + kind))
                found += std::string(kind) + " ";
        EXPECT_TRUE(plugin_->destroy_task(config.id, true));
        return found;
    };
    EXPECT_EQ(shared({}), "pid ipc ");
    EXPECT_EQ(shared({{"pid_mode", "private"}}), "ipc ");
    EXPECT_EQ(shared({{"pid_mode", "private"}, {"ipc_mode", "private"}}), "");
    launch({{"allowed_modes", Value::Map{{"ipc", Value::List{"host"}}}}});
    EXPECT_EQ(shared({{"ipc_mode", "host"}}), "ipc ");
    auto refused = plugin_->start_task(task({{"command", "/bin/true"}, {"pid_mode", "host"}}));
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("pid_mode: the agent's plugin config does not allow \"host\""),
              std::string::npos)
        << refused.error().message();
}

TEST_P(ExecTest, LimitsMemoryAndTellsAboutOom) {
    sdk::TaskConfig config = task({{"command", "/usr/bin/tail"}, {"args", Value::List{"/dev/zero"}}});
    config.resources.memory_mb = 24;
    ASSERT_OK(plugin_->start_task(config));
    auto exit = plugin_->wait_task(config.id, 30 * kSecond);
    ASSERT_OK(exit);
    EXPECT_EQ(exit->signal, SIGKILL);
    EXPECT_TRUE(exit->oom_killed);
}

TEST_P(ExecTest, DropsCapabilitiesAndMountsWhatTheAgentSays) {
    sdk::TaskConfig config = task({{"command", "/bin/sh"},
                                   {"args", Value::List{"-c",
                                                        "grep CapEff /proc/self/status; cat /vol/file; touch /vol/x "
                                                        "2>/dev/null || echo read-only; cat /etc/resolv.conf"}},
                                   {"cap_drop", Value::List{"all"}}});
    ASSERT_OK(make_dirs(alloc_ + "/vol", 0777));
    ASSERT_OK(write_file(alloc_ + "/vol/file", "volume\n", 0644));
    ASSERT_EQ(::chmod((alloc_ + "/vol/file").c_str(), 0644), 0);
    config.mounts = {{"/vol", alloc_ + "/vol", true, "", "", ""}};
    config.dns = sdk::DnsConfig{{"192.0.2.1"}, {"example"}, {"ndots:3"}};
    ASSERT_OK(plugin_->start_task(config));
    EXPECT_EQ(plugin_->wait_task(config.id, 20 * kSecond)->exit_code, 0);
    EXPECT_EQ(out(),
              "CapEff:\t0000000000000000\nvolume\nread-only\nnameserver 192.0.2.1\nsearch example\noptions ndots:3\n");
}

TEST_P(ExecTest, FilesInTheWorkingDirectoryLastForTheAllocation) {
    const std::string script =
        "cat logs/runs; rm -f app.pid; mkdir -p logs; echo > app.pid; echo ran >> logs/runs";
    for (const char* earlier_runs : {"", "ran\n"}) {
        const sdk::TaskConfig config = shell("exec 2>/dev/null; " + script);
        ASSERT_OK(plugin_->start_task(config));
        EXPECT_EQ(plugin_->wait_task(config.id, 20 * kSecond)->exit_code, 0);
        EXPECT_EQ(out(), earlier_runs);
        ASSERT_OK(plugin_->destroy_task(config.id, false));
    }
    const auto sealed =
        task({{"command", "/bin/mkdir"}, {"args", Value::List{"new"}}, {"readonly_rootfs", true}});
    ASSERT_OK(plugin_->start_task(sealed));
    EXPECT_EQ(plugin_->wait_task(sealed.id, 20 * kSecond)->exit_code, 1);
}

TEST_P(ExecTest, TellsWhatTheRuntimeSays) {
    auto started = plugin_->start_task(task({{"command", "/bin/true"}, {"work_dir", "/usr/nowhere"}}));
    ASSERT_FALSE(started);
    EXPECT_TRUE(starts_with(started.error().message(), "start container: ")) << started.error().message();
    const bool is_crun = ends_with(started.error().message(), "the task's stderr has the reason");
    const std::string reason = is_crun ? read_file(err_path()).value_or("") : started.error().message();
    EXPECT_NE(reason.find("/usr/nowhere"), std::string::npos) << reason;
    // The runtime would create this one.
    started = plugin_->start_task(task({{"command", "/bin/true"}, {"work_dir", "/nowhere/../else"}}));
    ASSERT_FALSE(started);
    EXPECT_EQ(started.error().message(), "work_dir: \"/nowhere/../else\" is not in the task's file system");

    launch({{"runtime", "/no/such/runc"}});
    auto fingerprint = plugin_->fingerprint();
    ASSERT_OK(fingerprint);
    EXPECT_EQ(fingerprint->health, sdk::Health::Undetected);
    EXPECT_NE(fingerprint->description.find("/no/such/runc"), std::string::npos);
}

TEST_P(ExecTest, AsksNoResolverOnALoopbackThatItDoesNotSee) {
    ASSERT_OK(write_file(dir_ + "/resolv.conf", "nameserver 127.0.0.1\nnameserver 192.0.2.1\n", 0644));
    launch_with(dir_ + "/resolv.conf", "/etc/resolv.conf");
    ASSERT_TRUE(plugin_);
    for (const auto mode : {sdk::NetworkMode::Host, sdk::NetworkMode::Group}) {
        sdk::TaskConfig config = shell("cat /etc/resolv.conf");
        config.network_isolation = sdk::NetworkIsolation{mode, "/proc/self/ns/net", {}, std::nullopt};
        ASSERT_OK(plugin_->start_task(config));
        EXPECT_EQ(plugin_->wait_task(config.id, 20 * kSecond)->exit_code, 0);
        const bool own = mode == sdk::NetworkMode::Group;
        EXPECT_EQ(out(), own ? "nameserver 192.0.2.1\n" : "nameserver 127.0.0.1\nnameserver 192.0.2.1\n");
    }
}

TEST_P(ExecTest, IsHealthyWhereATaskCanRun) {
    auto fingerprint = plugin_->fingerprint();
    ASSERT_OK(fingerprint);
    EXPECT_EQ(fingerprint->health, sdk::Health::Healthy) << fingerprint->description;
    EXPECT_EQ(fingerprint->attributes["driver.exec"].text(), "true");
    EXPECT_NE(fingerprint->attributes["driver.exec.runtime.version"].text(), "");
    // A runtime that is there and may not do its work.
    const std::string runtime = dir_ + "/runc";
    ASSERT_OK(
        write_file(runtime,
                   "#!/bin/sh\n[ \"$1\" = --version ] && exec $(command -v runc || echo crun) --version\n"
                   "echo not here >&2\nexit 1\n",
                   0700));
    launch({{"runtime", runtime}});
    fingerprint = plugin_->fingerprint();
    ASSERT_OK(fingerprint);
    EXPECT_EQ(fingerprint->health, sdk::Health::Undetected);
    EXPECT_NE(fingerprint->description.find("not here"), std::string::npos) << fingerprint->description;
}

// The plugin dies between intent and answer: its successor finds the task by id, whichever call comes first.
TEST_P(ExecTest, APluginThatDiesWhileStartingLosesNothing) {
    const std::string runtime = dir_ + "/slow-runc", gate = dir_ + "/gate";
    ASSERT_OK(write_file(runtime,
                         "#!/bin/sh\n[ \"$7\" = run ] && { touch " + gate + ".reached; while [ ! -e " + gate +
                             " ]; do sleep 0.02; done; }\nexec $(command -v runc || echo crun) \"$@\"\n",
                         0700));
    const Value::Map slow{{"runtime", runtime}};
    for (const bool destroy : {true, false}) {
        launch(slow);
        sdk::TaskConfig config = shell("echo up; sleep 3600");
        std::thread starter([&] { EXPECT_FALSE(plugin_->start_task(config)); });
        ASSERT_TRUE(eventually([&] { return path_exists(gate + ".reached"); }));
        ::kill(plugin_->pid(), SIGKILL);
        starter.join();
        launch(slow);
        if (destroy) {
            ASSERT_OK(plugin_->destroy_task(config.id, true));
            EXPECT_EQ(plugin_->inspect_task(config.id).error().code(), Code::NotFound);
            EXPECT_EQ(out(), "");
        } else {
            std::thread again([&] { ASSERT_OK(plugin_->start_task(config)); });  // waits for the launch to end
            EXPECT_TRUE(write_file(gate, ""));
            again.join();
            ASSERT_TRUE(says("up"));
            pid_t pid = task_pid(config.id);
            EXPECT_NE(link_of(fmt::format("/proc/{}/ns/pid", pid)), link_of("/proc/self/ns/pid"));
            ASSERT_OK(plugin_->destroy_task(config.id, true));
            EXPECT_FALSE(alive(pid));
        }
        ASSERT_EQ(::unlink((gate + ".reached").c_str()), 0);
    }
}

INSTANTIATE_TEST_SUITE_P(Drivers, RawExecTest, ::testing::Values(kRawExec),
                         [](const auto& info) { return info.param.name; });
INSTANTIATE_TEST_SUITE_P(Drivers, ExecTest, ::testing::Values(kExec), [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace drover::conformance
