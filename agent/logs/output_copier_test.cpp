// SPDX-License-Identifier: Apache-2.0
// Runs the real copier on log files that the test writes.
#include "agent/logs/output_copier.h"

#include <gmock/gmock.h>

#include "agent/testing/logd_fixture.h"

namespace drover::agent {
namespace {

class OutputCopierTest : public LogdTest {
 protected:
    using Command = logd::OutputCommand;

    void SetUp() override {
        LogdTest::SetUp();
        copier_ = {dir_ + "/t.output", binary(), ""};
        volume_ = dir_ + "/volume";
        ASSERT_TRUE(make_dirs(volume_, 0777));
    }
    void configure(const std::string& path) {
        ASSERT_TRUE(copier_.configure({::geteuid(), ::getegid(), {}, volume_, path, dir_, "t"}));
    }
    // Returns the command's error.
    std::string complete(Command command) {
        EXPECT_TRUE(eventually([&] { return copier_.drive(command).value().completed; }));
        return copier_.drive(command).value().error;
    }
    std::string check(const std::string& path) { return configure(path), complete(Command::Check); }
    void rotate_to(int index, const std::string& text) {
        const auto name = fmt::format("t.stdout.{}", index);
        ASSERT_TRUE(write_file(logs_ + "/" + name, text));
        ASSERT_EQ(::symlink(name.c_str(), (logs_ + "/next").c_str()), 0);
        ASSERT_EQ(::rename((logs_ + "/next").c_str(), (logs_ + "/t.stdout").c_str()), 0);
    }
    std::string output() const { return read_file(volume_ + "/a/out").value_or(""); }

    OutputCopier copier_;
    std::string volume_;
};

TEST_F(OutputCopierTest, RefusesLinksAndSpecialFilesAndChecksWithoutCreating) {
    ASSERT_TRUE(write_file(dir_ + "/outside", ""));
    ASSERT_EQ(::symlink("../outside", (volume_ + "/link").c_str()), 0);
    ASSERT_EQ(::symlink("..", (volume_ + "/up").c_str()), 0);
    ASSERT_EQ(::mkfifo((volume_ + "/fifo").c_str(), 0666), 0);
    EXPECT_THAT(check("link"), testing::HasSubstr("symbolic link"));
    EXPECT_THAT(check("up/outside"), testing::HasSubstr("symbolic link"));
    EXPECT_NE(check("../outside"), "");
    EXPECT_EQ(check("fifo"), "it is not a regular file");
    EXPECT_EQ(check("a/out"), "");
    EXPECT_FALSE(path_exists(volume_ + "/a"));
}

TEST_F(OutputCopierTest, FollowsRotationsResumesAndMarksGaps) {
    configure("a/out");
    rotate_to(0, "zero\n");
    rotate_to(1, "one\n");
    ASSERT_TRUE(copier_.drive(Command::Copy));
    ASSERT_TRUE(eventually([&] { return output() == "zero\none\n"; })) << output();
    rotate_to(2, "no newline");
    EXPECT_EQ(complete(Command::Finish), "");
    EXPECT_EQ(output(), "zero\none\nno newline");

    rotate_to(5, "five\n");
    ASSERT_TRUE(copier_.drive(Command::Copy));
    EXPECT_EQ(complete(Command::Finish), "");
    EXPECT_EQ(
        output(),
        "zero\none\nno newline\n[drover: part of stdout was rotated away before it was copied]\nfive\n");
}

}  // namespace
}  // namespace drover::agent
