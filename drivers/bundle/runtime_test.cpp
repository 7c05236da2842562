// SPDX-License-Identifier: Apache-2.0
// The choice between runc and crun, and the AppArmor profile that they apply.
#include "drivers/bundle/runtime.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "base/files.h"
#include "drivers/bundle/apparmor.h"
#include "drivers/bundle/bundle_files.h"

namespace drover::drivers::oci {
namespace {

class ContainerRuntime : public ::testing::Test {
 protected:
    void SetUp() override { ASSERT_NE(::mkdtemp(dir_.data()), nullptr); }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }

    std::string install(const std::string& name, const std::string& script = "") const {
        std::string path = join_path(dir_, name);
        EXPECT_TRUE(write_file(path, "#!/bin/sh\n" + script, 0700));
        return path;
    }

    std::string dir_ = "/tmp/drover-runtime-XXXXXX";
};

TEST_F(ContainerRuntime, IsRuncOrElseCrun) {
    const auto missing = find_runtime("", dir_);
    ASSERT_FALSE(missing);
    for (const char* word : {"runc", "crun", "`runtime`"})
        EXPECT_NE(missing.error().message().find(word), std::string::npos) << word;
    const std::string crun = install("crun");
    EXPECT_EQ(find_runtime("", dir_).value_or(""), crun);
    EXPECT_FALSE(find_runtime("runc", dir_));
    const std::string runc = install("runc");
    EXPECT_EQ(find_runtime("", dir_).value_or(""), runc);
    EXPECT_EQ(find_runtime("crun", dir_).value_or(""), crun);
}

TEST_F(ContainerRuntime, AContainerKeepsTheOneThatStartedIt) {
    const std::string crun = install("crun");
    EXPECT_FALSE(find_bundle_runtime("", dir_, dir_)) << "a bundle without a record belongs to runc";
    ASSERT_TRUE(record_runtime(crun, dir_));
    install("runc");
    EXPECT_EQ(find_bundle_runtime("", dir_, dir_).value_or(""), crun);
}

TEST_F(ContainerRuntime, IsNotNeededToRemoveAContainer) {
    ASSERT_TRUE(make_dirs(dir_ + "/state"));
    ASSERT_TRUE(write_file(join_path(dir_, kPoststopMarker), ""));
    const Status deleted = delete_container(dir_ + "/runc", dir_, "a/web/1", "drover-test-absent/web");
    EXPECT_TRUE(deleted) << deleted.error().message();
}

TEST_F(ContainerRuntime, GetsAnAppArmorProfileOnlyIfItIsLoaded) {
    const std::string list = dir_ + "/profiles";
    install("apparmor_parser", fmt::format("cat >{}/text", dir_));
    EXPECT_FALSE(load_apparmor_profile(list, dir_)) << "AppArmor is off";
    ASSERT_TRUE(write_file(list, "not-drover-default (enforce)\n"));
    EXPECT_TRUE(load_apparmor_profile(list, dir_));
    EXPECT_TRUE(read_file(dir_ + "/text").value_or("").starts_with("profile drover-default "));
    install("apparmor_parser", "exit 1");
    EXPECT_FALSE(load_apparmor_profile(list, dir_));
    ASSERT_TRUE(write_file(list, "drover-default (complain)\n"));
    EXPECT_TRUE(load_apparmor_profile(list, dir_));
}

}  // namespace
}  // namespace drover::drivers::oci
