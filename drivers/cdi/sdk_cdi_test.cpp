// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>

#include "base/files.h"
#include "drover/cdi.h"
#include "tests/support/privileges.h"

namespace drover::sdk {
namespace {

constexpr char kSpec[] = R"(
cdiVersion: 0.7.0
kind: example.com/card
devices:
  - name: one
    containerEdits:
      env: [CARD=1]
      additionalGids: [44]
      deviceNodes: [{path: /dev/card, hostPath: /dev/nvidia1, type: c, major: 195, minor: 1, permissions: rw}]
      mounts: [{hostPath: /etc/passwd, containerPath: /card, options: [ro, bind]}]
      hooks: [{hookName: createContainer, path: /bin/true, args: [hook], timeout: 3}]
)";

class SdkCdi : public ::testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        ASSERT_EQ(::unshare(CLONE_NEWNS), 0);
        ASSERT_EQ(::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), 0);
        ASSERT_EQ(::mount("tmpfs", "/var/run", "tmpfs", 0, nullptr), 0);
        ASSERT_TRUE(make_dirs("/var/run/cdi"));
        ASSERT_TRUE(write_file("/var/run/cdi/card.yaml", kSpec));
        task_.cdi_devices = {"example.com/card=one"};
    }

    TaskConfig task_;
};

TEST_F(SdkCdi, ReturnsEveryKindOfEdit) {
    const auto edits = resolve_cdi_devices(task_);
    ASSERT_TRUE(edits) << edits.error().message();
    EXPECT_EQ(edits->env, std::vector<std::string>{"CARD=1"});
    EXPECT_EQ(edits->groups, std::vector<uint32_t>{44});
    EXPECT_EQ(edits->nodes.at(0).path, "/dev/card");
    EXPECT_EQ(edits->nodes.at(0).host_path, "/dev/nvidia1");
    EXPECT_EQ(edits->nodes.at(0).major, 195U);
    EXPECT_EQ(edits->mounts.at(0).container_path, "/card");
    EXPECT_EQ(edits->hooks.at(0).timeout_s, 3U);
}

TEST_F(SdkCdi, RefusesUnknownDevicesAndOtherTasksGpus) {
    task_.device_env["NVIDIA_VISIBLE_DEVICES"] = "one";
    task_.devices.emplace_back().host_path = "/dev/nvidia1";
    EXPECT_TRUE(resolve_cdi_devices(task_));
    task_.devices[0].host_path = "/dev/nvidia0";
    EXPECT_EQ(resolve_cdi_devices(task_).error().code(), Code::FailedPrecondition);
    task_ = {};
    task_.cdi_devices = {"example.com/card=two"};
    EXPECT_FALSE(resolve_cdi_devices(task_));
}

}  // namespace
}  // namespace drover::sdk
