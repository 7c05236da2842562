// SPDX-License-Identifier: Apache-2.0
// What the oci driver does without an agent's help: refusing options, and removing forgotten tasks.
#include "tests/conformance/driver_fixture.h"

namespace drover::conformance {
namespace {

class OciTest : public DriverTest {};

TEST_P(OciTest, RefusesDaemonOptionsAndHostAccessByName) {
    const Value::Map options{{"devices", Value::List{Value::Map{{"host_path", "/dev/null"}}}},
                             {"logging", Value::Map{{"type", "syslog"}}},
                             {"network_mode", "container:other"},
                             {"security_opt", Value::List{"seccomp=unconfined"}},
                             {"storage_opt", Value::Map{{"size", "1G"}}},
                             {"tty", true},
                             {"volume_driver", "nfs"}};
    for (const auto& [key, value] : options) {
        const auto started = plugin_->start_task(task({{key, value}}));
        ASSERT_FALSE(started) << key;
        const std::string message = started.error().message();
        const bool is_permission = key == "devices" || key == "security_opt";
        EXPECT_NE(message.find(key), std::string::npos) << message;
        EXPECT_NE(message.find(is_permission ? "allowed_modes" : "Docker daemon"), std::string::npos)
            << message;
    }
}

TEST_P(OciTest, IsHealthyOnlyWhileTheRuntimeStartsContainers) {
    const std::string runtime = dir_ + "/runc", broken = dir_ + "/broken";
    ASSERT_OK(
        write_file(runtime,
                   "#!/bin/sh\n[ \"$7\" = run ] && [ -e " + broken +
                       " ] && echo not here >&2 && exit 1\nexec $(command -v runc || echo crun) \"$@\"\n",
                   0700));
    ASSERT_OK(write_file(broken, ""));
    launch({{"runtime", runtime}});
    const auto becomes = [&](sdk::Health health, const std::string& description) {
        return eventually([&] {
            const auto found = plugin_->fingerprint();
            return found && found->health == health &&
                   found->description.find(description) != std::string::npos;
        });
    };
    EXPECT_TRUE(becomes(sdk::Health::Unhealthy, "not here"));
    ASSERT_OK(remove_tree(broken));
    EXPECT_TRUE(becomes(sdk::Health::Healthy, ""));
    ASSERT_EQ(::rename(runtime.c_str(), broken.c_str()), 0);
    EXPECT_TRUE(becomes(sdk::Health::Undetected, runtime));
    ASSERT_EQ(::rename(broken.c_str(), runtime.c_str()), 0);
    EXPECT_TRUE(becomes(sdk::Health::Healthy, ""));
}

TEST_P(OciTest, ANewAttemptReplacesOneThatTheAgentForgot) {
    const auto first = shell("exec sleep 3600");
    ASSERT_OK(plugin_->start_task(first));
    const pid_t pid = task_pid(first.id);
    relaunch_after_kill();
    ASSERT_OK(plugin_->start_task(shell("exec sleep 3600")));
    EXPECT_FALSE(alive(pid));
}

TEST_P(OciTest, RemovesAnUnclaimedTaskOnlyIfItsDirectoryIsGone) {
    auto kept = shell("exec sleep 3600");
    const auto dangling = shell("exec sleep 3600");
    kept.name = "api";
    kept.id = ids_.emplace_back("alloc-1/api/1");  // sorts first, so the sweep has passed it below
    ASSERT_OK(make_dirs(kept.task_dir() + "/local"));
    ASSERT_OK(write_test_image(kept.task_dir() + "/local/image.tar"));
    ASSERT_OK(plugin_->start_task(kept));
    ASSERT_OK(plugin_->start_task(dangling));
    const pid_t kept_pid = task_pid(kept.id);
    plugin_->kill();
    ASSERT_OK(remove_tree(dangling.task_dir()));
    const Value::Map policy{{"period", "50ms"}, {"creation_grace", "1ms"}};
    launch({{"gc", Value::Map{{"dangling_containers", policy}}}});
    ASSERT_OK(plugin_->fingerprint());
    EXPECT_TRUE(eventually([&] { return list_dir(state_dir() + "/.oci")->size() == 1; }));
    EXPECT_EQ(group_size(dangling), 0u);
    EXPECT_TRUE(alive(kept_pid));
}

INSTANTIATE_TEST_SUITE_P(Drivers, OciTest, ::testing::Values(kOci),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace drover::conformance
