// SPDX-License-Identifier: Apache-2.0
// Pins, and the states that a crash during an installation can leave.
#include "agent/host/installed_plugins.h"

#include <gtest/gtest.h>

#include <future>

#include "agent/host/discover.h"
#include "agent/host/record.h"
#include "base/files.h"

namespace drover::agent {
namespace {

class InstalledPlugins : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-installed-XXXXXX";
        root_ = ::mkdtemp(name);
        dir_ = root_ + "/plugins";
        file_ = dir_ + "/drover-driver-x";
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(root_)); }

    PluginPin pin_of(const std::string& content) const {
        return {file_, hash_text(content), "x", "driver", content, "/source"};
    }
    // Returns the directory with an uncommitted replacement. Dropping it is what a crash does.
    PluginDirectory begin(const std::string& content) const {
        auto directory = PluginDirectory::lock(dir_, nullptr).value();
        EXPECT_TRUE(make_dirs(directory.staged("")));
        EXPECT_TRUE(write_file(directory.staged("new"), content, 0755));
        EXPECT_TRUE(directory.replace(directory.staged("new"), pin_of(content)));
        return directory;
    }
    void install(const std::string& content) const {
        auto directory = begin(content);
        EXPECT_TRUE(directory.commit(pin_of(content)));
        EXPECT_TRUE(directory.release());
    }
    Status verify() const {
        DROVER_TRY(auto check, ChecksumCheck::of_pin(file_));
        for (bool done = false; !done;) {
            DROVER_TRY(done, check.step());
        }
        return {};
    }
    void expect_installed(const std::string& content) const {
        EXPECT_EQ(read_file(file_).value(), content);
        EXPECT_EQ(list_pins(dir_).at(0).version, content);
        EXPECT_TRUE(verify());
        EXPECT_EQ(list_dir(dir_ + "/.installed").value(),
                  (std::vector<std::string>{"drover-driver-x.json", "lock"}));
    }

    std::string root_, dir_, file_;
};

TEST_F(InstalledPlugins, APinEnablesAFileWithoutABlock) {
    install("v1");
    expect_installed("v1");
    const auto found = discover_plugins("", dir_, {});
    EXPECT_EQ(found.plugins.size(), 1u);
    EXPECT_EQ(found.warnings, std::vector<std::string>());
}

TEST_F(InstalledPlugins, OnlyThePinnedContentPasses) {
    const std::string large(1 << 20, 'a');
    ASSERT_TRUE(begin("v1").commit({file_, hash_text(large), "x", "driver", "", ""}));
    ASSERT_TRUE(write_file(file_, large));
    EXPECT_TRUE(verify());
    ASSERT_TRUE(write_file(file_, large + "b"));
    EXPECT_EQ(verify().error().code(), Code::DataLoss);
    ASSERT_TRUE(write_file(pin_path(file_), "damaged"));
    EXPECT_FALSE(verify());
    ASSERT_TRUE(remove_tree(pin_path(file_)));
    EXPECT_TRUE(verify());
}

TEST_F(InstalledPlugins, ACrashBeforeTheCommitRestoresTheSameInode) {
    install("v1");
    const auto identity = identify_file(file_).value();
    begin("v2");
    EXPECT_TRUE(verify());
    ASSERT_TRUE(roll_back_interrupted_install(dir_));
    expect_installed("v1");
    EXPECT_EQ(identify_file(file_).value(), identity);
}

TEST_F(InstalledPlugins, ACrashBetweenThePinAndTheRenameLeavesTheOldFileUsable) {
    install("v1");
    EXPECT_FALSE(PluginDirectory::lock(dir_, nullptr)->replace(root_ + "/missing", pin_of("v2")));
    EXPECT_TRUE(verify());
    ASSERT_TRUE(roll_back_interrupted_install(dir_));
    expect_installed("v1");
}

TEST_F(InstalledPlugins, ACrashDuringARollbackIsCompleted) {
    install("v1");
    begin("v2");
    ASSERT_EQ(::rename((dir_ + "/.installed/drover-driver-x.previous").c_str(), file_.c_str()), 0);
    EXPECT_TRUE(verify());
    ASSERT_TRUE(roll_back_interrupted_install(dir_));
    expect_installed("v1");
}

TEST_F(InstalledPlugins, ACrashAfterTheCommitKeepsTheNewFile) {
    install("v1");
    ASSERT_TRUE(begin("v2").commit(pin_of("v2")));
    ASSERT_TRUE(write_file(dir_ + "/.installed/drover-driver-x.previous", "v1"));
    ASSERT_TRUE(PluginDirectory::lock(dir_, nullptr));
    expect_installed("v2");
}

TEST_F(InstalledPlugins, AFailedFirstInstallationLeavesNothing) {
    ASSERT_TRUE(begin("v1").release());
    EXPECT_FALSE(path_exists(dir_));
}

TEST_F(InstalledPlugins, AFileThatWasCopiedByHandComesBackWithoutAPin) {
    ASSERT_TRUE(make_dirs(dir_));
    ASSERT_TRUE(write_file(file_, "by hand", 0755));
    ASSERT_TRUE(begin("v2").release());
    EXPECT_EQ(read_file(file_).value(), "by hand");
    EXPECT_EQ(list_dir(dir_).value(), std::vector<std::string>{"drover-driver-x"});
}

TEST_F(InstalledPlugins, ASecondInstallationWaitsForTheFirst) {
    auto first = begin("v1");
    ASSERT_TRUE(roll_back_interrupted_install(dir_));
    EXPECT_TRUE(path_exists(file_));
    std::promise<void> waiting;
    auto second = std::async(std::launch::async,
                             [&] { return PluginDirectory::lock(dir_, [&] { waiting.set_value(); }); });
    waiting.get_future().wait();
    ASSERT_TRUE(first.release());  // also removes the lock file that the second has opened
    const auto locked = second.get();
    ASSERT_TRUE(locked);
    EXPECT_FALSE(PluginDirectory::lock(dir_, nullptr));
}

}  // namespace
}  // namespace drover::agent
