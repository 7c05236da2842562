// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/alloc_files.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "base/hidden_paths.h"
#include "base/sys/task_output.h"
#include "drivers/bundle/root_guards.h"
#include "drivers/common/command_path.h"

namespace drover::drivers {
namespace {

class AllocFiles : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-alloc-files-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        for (const char* sub : {"/a/alloc", "/a/web", "/host/bin"}) ASSERT_TRUE(make_dirs(dir_ + sub));
        ASSERT_TRUE(write_file(dir_ + "/host/bin/tool", "#!/bin/sh\n"));
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    void link(const std::string& path, const std::string& target) {
        ASSERT_EQ(::symlink((dir_ + target).c_str(), (dir_ + path).c_str()), 0);
    }

    std::string dir_;
};

TEST_F(AllocFiles, ALinkInPlaceOfATaskDirectoryIsRefused) {
    sdk::TaskConfig task;
    task.name = "web";
    task.alloc_dir = dir_ + "/a";
    for (const char* path : {"/a/web/local", "/a/web/secrets", "/a/web/tmp", "/a/web", "/a/alloc"}) {
        ASSERT_TRUE(remove_tree(dir_ + path));
        EXPECT_TRUE(check_task_dirs(task));
        link(path, "/host");
        EXPECT_FALSE(check_task_dirs(task)) << path;
        ASSERT_TRUE(remove_tree(dir_ + path));
    }
}

TEST_F(AllocFiles, ALinkInPlaceOfLocalMakesNoHostFileExecutable) {
    link("/a/web/local", "/host/bin");
    const std::string local = dir_ + "/a/web/local";
    EXPECT_FALSE(find_command("tool", local, "/", "", {{"/", ""}}, std::nullopt, local));
    EXPECT_EQ(find_resolved(dir_ + "/host/bin/tool")->mode & 0111, 0u);
}

TEST_F(AllocFiles, ALookupDoesNotFollowAReplacedImageDirectory) {
    link("/a/web/image", "/host");
    ViewEntry bin{"/bin", dir_ + "/a/web/image/bin"};
    EXPECT_TRUE(find_in_view("/bin/tool", {bin}));
    bin.untrusted_parents = true;
    EXPECT_FALSE(find_in_view("/bin/tool", {bin}));
}

TEST_F(AllocFiles, OutputInTheLogDirectoryFollowsNoLink) {
    const auto opens = [&](const std::string& name) {
        return static_cast<bool>(
            UniqueFd(sys::open_task_output((dir_ + "/a/alloc/logs/" + name).c_str(), O_WRONLY)));
    };
    link("/a/alloc/logs", "/host/bin");
    EXPECT_FALSE(opens("tool"));
    ASSERT_TRUE(remove_tree(dir_ + "/a/alloc/logs"));
    ASSERT_TRUE(make_dirs(dir_ + "/a/alloc/logs"));
    link("/a/alloc/logs/linked", "/host/bin/tool");
    EXPECT_FALSE(opens("linked"));
    ASSERT_TRUE(write_file(dir_ + "/a/alloc/logs/plain", ""));
    EXPECT_TRUE(opens("plain"));
}

TEST_F(AllocFiles, HiddenPathsAreMaskedOnceUnlessAVolumeReplacesThem) {
    using Paths = std::vector<std::string>;
    link("/alias", "/host/bin");
    ASSERT_TRUE(make_dirs(dir_ + "/host/bin.d"));
    ASSERT_TRUE(write_hidden_paths(dir_, {dir_ + "/host/bin/tool", dir_ + "/host/bin.d", dir_ + "/alias",
                                          dir_ + "/host/missing", dir_ + "/a"}));
    const Paths hidden = read_hidden_paths(dir_).value();
    const auto host = oci::host_view({{dir_ + "/host", "/opt"}});
    oci::Bundle bundle;
    EXPECT_EQ(oci::paths_to_mask(bundle, host, hidden), (Paths{"/opt/bin.d", "/opt/bin"}));
    bundle.mounts = {{"/volume", "/opt/bin", {}}};
    EXPECT_EQ(oci::paths_to_mask(bundle, host, hidden), Paths{"/opt/bin.d"});
}

}  // namespace
}  // namespace drover::drivers
