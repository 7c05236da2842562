// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/isolation.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "base/directory.h"
#include "base/files.h"
#include "drivers/common/mount_targets.h"

namespace drover::drivers {
namespace {

TEST(Runc, IsUnpatchedBeforeEachBranchsFix) {
    const auto reported = [](const char* version) {
        std::map<std::string, sdk::Attribute> attributes;
        report_unpatched_runc("oci", version, attributes);
        return attributes.at("driver.oci.runtime.unpatched").text();
    };
    for (const char* version : {"1.1.5+ds1", "v1.2.7-0-g1234", "1.3.2", "1.4.0-rc.2"})
        EXPECT_EQ(reported(version), std::string("runc ") + version);
    for (const char* version : {"1.2.8", "1.3.3", "1.4.0-rc.3", "1.4.0", "1.10.0", "", "12ab34c"})
        EXPECT_EQ(reported(version), "") << version;
}

TEST(MountTargets, FollowTheImagesLinksAndNoOthers) {
    const auto path = fmt::format("{}mount-targets-{}", ::testing::TempDir(), ::getpid());
    ASSERT_TRUE(make_dirs(path + "/root/var") && make_dirs(path + "/data/real"));
    const auto dir = Directory::open(path);
    ASSERT_TRUE(dir->symlink("../run", "root/var/run") && dir->symlink("/m/real/../link", "root/detour") &&
                dir->symlink("loop", "root/loop") && dir->symlink("/dev", "data/link"));
    const auto resolve = [&](const std::string& target) {
        const auto targets =
            resolve_mount_targets(path + "/root", {{path + "/data", "/m"}, {"tmpfs", target}});
        return targets ? targets->back() : targets.error().message();
    };
    EXPECT_EQ(resolve("/var/run/x"), "/run/x");
    EXPECT_EQ(resolve("/m/real/new"), "/m/real/new");
    for (const std::string target : {"/m/link", "/m/link/null", "//m/./real/../link", "/detour"})
        EXPECT_EQ(resolve(target),
                  "mount " + target + ": /m/link is a symbolic link; mount at a real directory");
    EXPECT_EQ(resolve("/loop"), "mount /loop: too many levels of symbolic links");
    EXPECT_TRUE(remove_tree(path));
}

}  // namespace
}  // namespace drover::drivers
